/* What an administrator's tools need of a registry, and the daemons do not. Repositories are relative to the base. */
#ifndef CC_OCI_REGISTRY_ADMIN_H
#define CC_OCI_REGISTRY_ADMIN_H

#include "oci/docker_config.h"
#include "oci/http_registry.h"

/* How another program can reach a repository as this client does. */
struct cc_registry_access {
    bool is_plain_http;
    struct cc_registry_credentials credentials; /* in the arena */
};
/* Errors: the registry does not respond, or the credentials cannot be read. */
CC_YIELDS CC_MUST_USE int cc_http_registry_access(struct cc_http_registry *registry, const char *repository,
                                                  struct cc_arena *arena, struct cc_registry_access *ret,
                                                  struct cc_err *err);

/* All repositories below the base, from the registry's catalog, in the arena. `known` is one that the caller may read.
 * A registry without a catalog gives an error or an empty list, so callers check that the list has `known`. */
CC_YIELDS CC_MUST_USE int cc_http_registry_repositories(struct cc_http_registry *registry, const char *known,
                                                        struct cc_arena *arena, struct cc_strlist *ret,
                                                        struct cc_err *err);

#endif
