/* Logins for Amazon ECR, by its GetAuthorizationToken call. */
#ifndef CC_OCI_ECR_IDENTITY_H
#define CC_OCI_ECR_IDENTITY_H

#include "aio/fiber.h"
#include "http/client.h"
#include "oci/aws_formats.h"
#include "oci/docker_config.h"

/* A login is renewed after half of its lifetime, at the latest after this time. */
#define CC_ECR_RENEW_MS ((int64_t)30 * 60 * 1000)
/* When a renewal fails, the old login is used while it is valid, and the renewal is retried after this time. */
#define CC_ECR_RETRY_MS 60000

struct cc_ecr_identity;
/* site is copied; client and getenv_fn are borrowed until free. */
struct cc_ecr_identity *cc_ecr_identity_new(struct cc_loop *loop, struct cc_http_client *client,
                                            const struct cc_ecr_site *site,
                                            const char *(*getenv_fn)(void *ctx, const char *name), void *ctx);
/* Ends a request that is under way. NULL is fine. */
CC_YIELDS void cc_ecr_identity_free(struct cc_ecr_identity *identity);
/* Sets username and password of *ret, in the arena. *ret_renew: when to call again. Concurrent callers share one
 * request. Errors: those of cc_aws_keys_find, and PROTOCOL. */
CC_YIELDS CC_MUST_USE int cc_ecr_identity_login(struct cc_ecr_identity *identity, struct cc_arena *arena,
                                                struct cc_registry_credentials *ret, struct cc_mono *ret_renew,
                                                struct cc_err *err);
/* The registry refused the login: the next call asks for a new one. NULL is fine. */
void cc_ecr_identity_refused(struct cc_ecr_identity *identity);

#endif
