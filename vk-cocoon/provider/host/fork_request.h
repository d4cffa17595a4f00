/* What a CocoonSnapshot asks of the node that has its local capture. The node reads the object itself, because the
 * source's pod may be gone or on another host by then. */
#ifndef VK_PROVIDER_HOST_FORK_REQUEST_H
#define VK_PROVIDER_HOST_FORK_REQUEST_H

#include "provider/host/fork_captures.h"

enum vk_fork_request {
    VK_FORK_UNWANTED,   /* the snapshot is gone, has failed, or has another capture */
    VK_FORK_UNRECORDED, /* its status names no capture yet */
    VK_FORK_KEEP,
    VK_FORK_UPLOAD,
    VK_FORK_DURABLE, /* it is ready */
};
/* Asks the API server. Uses the subject's namespace, object, tag and id. */
CC_YIELDS CC_MUST_USE int vk_fork_request_read(const struct vk_provider *provider, const struct vk_fork_subject *of,
                                               enum vk_fork_request *ret, struct cc_err *err);

#endif
