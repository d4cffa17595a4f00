/* The node's queue for push slots. A guest is stopped only when its push can begin (decision 82), so it waits here
 * running, and its worker is free meanwhile. Namespaces take turns. entry->slot says where a pod stands. */
#ifndef VK_PROVIDER_MONITOR_PUSH_QUEUE_H
#define VK_PROVIDER_MONITOR_PUSH_QUEUE_H

#include "provider/state/entry.h"

/* With the 15 s that a lifecycle message may wait for its flush, well inside the operator's deadline of 3 minutes. */
#define VK_PROGRESS_PASS_MS 40000

/* True: the entry holds a slot now, or needs none. False: it is queued, and gets VK_ON_RETRY in its turn. */
bool vk_push_slot_take_or_queue(struct vk_entry *entry);
/* Waits in the caller instead. CANCELED or TIMEOUT. */
CC_YIELDS CC_MUST_USE int vk_push_slot_wait(struct vk_entry *entry, struct cc_err *err);
/* Queued, or given a slot that it has not used yet. */
bool vk_push_slot_is_awaited(const struct vk_entry *entry);
/* Gives up the slot or the place in the queue, if the entry has one. */
void vk_push_slot_release(struct vk_entry *entry);
/* Tells the operator, on each pod that waits or pushes, that the queue moves (CC_MESSAGE_PROGRESS). Until cancelled. */
CC_YIELDS void vk_push_progress_loop(void *provider);

#endif
