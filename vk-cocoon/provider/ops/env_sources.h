/* Resolves envFrom and env of a container as a kubelet does: the sources of envFrom in their order, then env in its
 * order, and the last value of a name wins. Those of the pod's claim follow in the same way. $(NAME) in a value is
 * expanded if the pod has CC_KEY_EXPAND_ENV. */
#ifndef VK_PROVIDER_OPS_ENV_SOURCES_H
#define VK_PROVIDER_OPS_ENV_SOURCES_H

#include "provider/ops/env_fields.h"
#include "kube/client.h"

#define VK_ENV_SOURCES_MAX 64                       /* different Secrets and ConfigMaps */
#define VK_ENV_ASSIGNMENTS_MAX 4096                 /* with those that are overridden or skipped */
#define VK_ENV_ASSIGNED_BYTES_MAX ((size_t)4 << 20) /* their names and values */

/* Strings are in the arena of the call. */
struct vk_env_values {
    struct cc_strmap variables;
    struct cc_strmap skipped; /* why, by name */
    bool is_expanded;
    const char *unexpanded; /* otherwise, the first variable that refers to a defined one; NULL = none */
    /* A digest of the ConfigMaps' data and of the Secrets' versions. It is published, so it must not let anyone test a
     * guess of a Secret's value. */
    const char *sources;
};

/* Reads each source once. Errors: DENIED, also for a Secret with a type of meta/credentials.h; NOT_FOUND for a source
 * or key that is not optional; LIMIT; CANCELED; and UNAVAILABLE for any other failure of a read, or a pod IP that is
 * not known yet. Messages name the source and the remedy, and have none of its data in them. */
CC_YIELDS CC_MUST_USE int vk_env_resolve(const struct cc_kube *kube, const struct vk_env_subject *subject,
                                         struct cc_arena *arena, struct vk_env_values *ret, struct cc_err *err);
/* Skips the variables whose names a shell cannot export: all of them for the reason `why`, or with NULL those that do
 * not fit in the file beside the others. Returns whether any such variable is left. */
bool vk_env_skip_unexportable(struct vk_env_values *values, const char *why, struct cc_arena *arena);

#endif
