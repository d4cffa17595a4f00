/* Every write to a pod at the API server goes through here, one at a time for each pod. A write is built under the
 * lock from what is true then, so a retry never brings an older value back. One that has timed out cannot arrive
 * after a later one has succeeded (kube/ordered_patch.h). */
#ifndef VK_PROVIDER_PUBLISH_PATCH_H
#define VK_PROVIDER_PUBLISH_PATCH_H

#include "provider/state/entry.h"

#define VK_API_CALL_MS 5000
#define VK_WRITE_ATTEMPTS 3
#define VK_WRITE_PAUSE_MS 500
#define VK_WRITE_MS (VK_WRITE_ATTEMPTS * (VK_API_CALL_MS + VK_WRITE_PAUSE_MS)) /* all attempts */

/* One attempt. Returns 0 also when there is nothing to write. */
typedef CC_YIELDS int (*vk_write_fn)(struct vk_entry *entry, const void *arg, struct cc_err *err);
/* Tries until the write succeeds, the pod is gone or the fiber is cancelled. what: for the warning after the last
 * attempt; NULL = none is logged. */
CC_YIELDS CC_MUST_USE int vk_publish(struct vk_entry *entry, const char *what, int attempts, vk_write_fn write,
                                     const void *arg);
/* One PATCH, for a vk_write_fn. subresource: NULL for a merge patch of the annotations, or "status". The body must
 * carry the pod's uid (decision 53). *ret_pod is the caller's; ret_pod may be NULL. */
CC_YIELDS CC_MUST_USE int vk_patch_pod(struct vk_entry *entry, const char *subresource, const json_t *body,
                                       json_t **ret_pod, struct cc_err *err);
/* The error says that the pod with that uid no longer exists. */
bool vk_is_pod_gone(const struct cc_err *err);

#endif
