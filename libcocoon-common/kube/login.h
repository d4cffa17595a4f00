/* Who sends a request to one of our servers, and whether they may: what a kubelet does.
 * Client certificates and tokens say who it is, and the API server says what they may. Nothing is ever allowed by
 * default or on a failing review. */
#ifndef CC_KUBE_LOGIN_H
#define CC_KUBE_LOGIN_H

#include <stddef.h>

#include "base/attributes.h"
#include "base/error.h"
#include "http/server.h"
#include "kube/client.h"

#define CC_LOGIN_TOKEN_MS 120000 /* a TokenReview is believed so long */
#define CC_LOGIN_ALLOW_MS 300000
#define CC_LOGIN_DENY_MS 30000
#define CC_LOGIN_REVIEW_MS 10000       /* one review */
#define CC_LOGIN_CACHE_MAX 1024        /* answers of each kind; the oldest goes first */
#define CC_LOGIN_TOKEN_BYTES_MAX 65536 /* a longer one is nobody's */
#define CC_LOGIN_TOKEN_REVIEWS_MAX 4   /* at once, since any stranger can cause one; further requests wait */

/* A verb on a path that is no resource or, with path NULL, on a subresource of a Node. */
struct cc_login_right {
    const char *verb, *path, *node, *subresource;
};

struct cc_logins;
struct cc_logins *cc_logins_new(const struct cc_kube *kube); /* kube is borrowed */
void cc_logins_free(struct cc_logins *logins);               /* NULL is fine */

/* 200 and *ret_user (the caller frees it) if the sender has one of the rights, of which there is at least one.
 * Otherwise the status to answer, with its text in err: 401 nobody knows who that is, 403 not allowed, 500 a review
 * failed. */
CC_YIELDS CC_MUST_USE int cc_logins_check(struct cc_logins *logins, const struct cc_http_server_request *request,
                                          const struct cc_login_right *rights, size_t count, char **ret_user,
                                          struct cc_err *err);

#endif
