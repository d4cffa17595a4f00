/* Bounds the local snapshots that a namespace has on this host without a pod, which no quota counts. Above the limit,
 * copies that the registry has are removed, oldest first. If what must stay is more than twice the limit, the namespace
 * is marked in provider->copies.full, and gets no new guests here.
 *
 * A pod keeps at most five local snapshots, so a ResourceQuota on pods bounds their number. A copy is removed only
 * if `:hibernate` names that very snapshot and the registry reports all its blobs. */
#ifndef VK_PROVIDER_RECOVERY_COPY_LIMIT_H
#define VK_PROVIDER_RECOVERY_COPY_LIMIT_H

#include "api/pod.h"
#include "provider/state/context.h"

#define VK_COPY_LIMIT_PASS_MS 60000

/* Until cancelled. Failures are logged. */
CC_YIELDS void vk_copy_limit_loop(void *provider);
/* The pod has been deleted, and may have left snapshots. */
void vk_copy_limit_notice(struct vk_provider *provider, const struct cc_pod *pod);

#endif
