/* Counts the pods of the host's own Node against the virtual Node, since both offer the same CPUs and memory.
 * Only the scheduler acts on the result: no guest is stopped or refused because of it. */
#ifndef VK_NODE_HOST_PODS_H
#define VK_NODE_HOST_PODS_H

#include "kube/event_recorder.h"
#include "node/capacity.h"

#define VK_HOST_PODS_SYNC_MS 5000

struct vk_host_pods;
/* Starts to watch the pods of the Node `host`, and waits up to VK_HOST_PODS_SYNC_MS for their first list. Until that
 * arrives, none is counted. kube and host are borrowed. */
CC_YIELDS struct vk_host_pods *vk_host_pods_open(struct cc_loop *loop, const struct cc_kube *kube, const char *host);
/* NULL is fine. */
CC_YIELDS void vk_host_pods_free(struct vk_host_pods *pods);

/* Lowers the allocatable CPU, memory and huge pages as vk_capacity_share does. New strings live in the arena. */
void vk_host_pods_subtract(struct vk_host_pods *pods, struct vk_capacity *capacity, struct cc_arena *arena);
/* Returns the bytes of memory that the host's pods requested at the last subtraction, or 0 if `pods` is NULL. */
int64_t vk_host_pods_memory(const struct vk_host_pods *pods);
/* If a subtraction has lowered a resource further since the last call, lists the pods of the virtual Node `node`, and
 * records a Warning on it if they request more than is left. After a failed list, the next call tries again. */
CC_YIELDS void vk_host_pods_report(struct vk_host_pods *pods, struct cc_event_recorder *events,
                                   const struct cc_event_object *node);

#endif
