/* The rights that a request to the kubelet API needs: those of a kubelet. */
#ifndef VK_KUBELET_AUTH_H
#define VK_KUBELET_AUTH_H

#include <stddef.h>

#include "base/attributes.h"
#include "base/error.h"
#include "http/server.h"
#include "kube/login.h"

/* cc_logins_check with the rights for this request on that Node. */
CC_YIELDS CC_MUST_USE int vk_auth_check(struct cc_logins *logins, const char *node_name,
                                        const struct cc_http_server_request *request, char **ret_user,
                                        struct cc_err *err);

/* What is asked for: a verb on subresources of this node, the first allowed one wins. */
struct vk_auth_attributes {
    const char *verb;
    const char *subresources[2];
    size_t count;
};
/* Pure. */
struct vk_auth_attributes vk_auth_attributes_of(const char *method, const char *path);

#endif
