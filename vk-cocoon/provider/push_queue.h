/* The node's queue for push slots. A guest is stopped only when its push can begin (decision 82), so it waits here
 * running. A waiting hibernate holds neither a pod worker nor the pod's work lock, and can be cancelled at once. */
#ifndef VK_PROVIDER_PUSH_QUEUE_H
#define VK_PROVIDER_PUSH_QUEUE_H

#include "provider/provider_internal.h"

/* With the 15 s that a lifecycle message may wait for its flush, well inside the operator's deadline of 3 minutes. */
#define VK_PROGRESS_PASS_MS 40000

/* True: the entry holds a slot now, or there is no registry. False: entry->is_queued is set, and vk_update_dispatch
 * runs again for the pod when its turn has come. */
bool vk_push_slot_take_or_queue(struct vk_provider *provider, struct vk_entry *entry);
/* Waits in the caller instead. Returns 0 at once when the entry holds a slot. */
CC_YIELDS CC_MUST_USE int vk_push_slot_wait(struct vk_provider *provider, struct vk_entry *entry, struct cc_err *err);
/* Does nothing when the entry holds none. */
void vk_push_slot_release(struct vk_provider *provider, struct vk_entry *entry);

/* One request to the registry: an error when a push to that tag would have no chance. */
CC_YIELDS CC_MUST_USE int vk_push_check_registry(struct vk_provider *provider, const char *vm_name, const char *tag,
                                                 struct cc_err *err);
/* Tells the operator, on each pod that waits or pushes, that the queue moves (CC_MESSAGE_PROGRESS). Until cancelled. */
CC_YIELDS void vk_push_progress_loop(void *provider);

#endif
