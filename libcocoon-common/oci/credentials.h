/* Where a registry client's credentials come from: DOCKER_AUTH_CONFIG, then Google's identity for Google's hosts, then
 * Docker's configuration, then an ECR login for ECR's hosts; the first that is not anonymous wins. */
#ifndef CC_OCI_CREDENTIALS_H
#define CC_OCI_CREDENTIALS_H

#include "aio/fiber.h"
#include "http/client.h"
#include "oci/aws_formats.h"
#include "oci/docker_config.h"

enum cc_registry_logins {
    CC_LOGINS_NONE,
    CC_LOGINS_ALL,
};

struct cc_registry_credential_sources;
/* client and getenv_fn: borrowed until free. */
struct cc_registry_credential_sources *
cc_registry_credential_sources_new(struct cc_loop *loop, struct cc_http_client *client,
                                   const char *(*getenv_fn)(void *ctx, const char *name), void *ctx);
CC_YIELDS void cc_registry_credential_sources_free(struct cc_registry_credential_sources *sources);
/* The default is CC_LOGINS_ALL. */
void cc_registry_credential_sources_limit(struct cc_registry_credential_sources *sources,
                                          enum cc_registry_logins logins);
/* The registry is ECR at this site, which is copied. Call at most once. */
void cc_registry_credential_sources_use_ecr(struct cc_registry_credential_sources *sources, struct cc_loop *loop,
                                            struct cc_http_client *client, const struct cc_ecr_site *site);
/* All members of *ret "" = anonymous. *ret_expires: CC_MONO_NEVER unless they stop being good at a known time. Errors:
 * those of cc_docker_config_lookup and cc_ecr_identity_login. */
CC_YIELDS CC_MUST_USE int cc_registry_credentials_find(struct cc_registry_credential_sources *sources, const char *host,
                                                       const char *repository, struct cc_arena *arena,
                                                       struct cc_registry_credentials *ret, struct cc_mono *ret_expires,
                                                       struct cc_err *err);
/* They were refused: nothing that was remembered is given again. */
void cc_registry_credentials_refused(struct cc_registry_credential_sources *sources);
/* The token server gave another identity token in exchange for one: it replaces it from now on. */
void cc_registry_credentials_replace_identity(struct cc_registry_credential_sources *sources, const char *old_token,
                                              const char *new_token);

#endif
