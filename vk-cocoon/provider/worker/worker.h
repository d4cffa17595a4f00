/* The worker of one pod: the only fiber that changes the pod's state or runs an operation on it. It takes requests and
 * events from state/inbox.h, asks state/machine.h what to do, and ends when the inbox is empty. */
#ifndef VK_PROVIDER_WORKER_WORKER_H
#define VK_PROVIDER_WORKER_WORKER_H

#include "provider/state/entry.h"

/* The fiber's function; entry is pinned by whoever started it. */
CC_YIELDS void vk_worker_run(void *entry);
/* The worker runs a hibernate or wake, which is better finished than resumed. */
bool vk_worker_is_operating(const struct vk_entry *entry);
/* What the worker would do about that event now. */
enum vk_action vk_worker_next_action(const struct vk_entry *entry, enum vk_pod_event event);

#endif
