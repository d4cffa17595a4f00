/* Writing the lifecycle annotations: state, observed generation, reason and message, always in one patch. */
#ifndef VK_PROVIDER_PUBLISH_LIFECYCLE_H
#define VK_PROVIDER_PUBLISH_LIFECYCLE_H

#include "provider/state/entry.h"

/* Writes the present phase unless that has been done. `ready` is written only after a status that shows it. What fails
 * is repeated by publish/refresh.h. */
CC_YIELDS enum vk_write vk_lifecycle_flush(struct vk_entry *entry);
/* Likewise, but also if the phase has been written, for the sake of state/guest_facts.h. */
CC_YIELDS enum vk_write vk_lifecycle_rewrite(struct vk_entry *entry);
bool vk_lifecycle_is_pending(const struct vk_entry *entry);
/* Replaces the message of the present phase from the next flush on. */
void vk_lifecycle_set_progress(struct vk_entry *entry, const char *message);

/* For the worker. Repeats the phase when the pod has another generation, also a lower one after a restore of etcd. */
CC_YIELDS void vk_lifecycle_echo(struct vk_entry *entry);
/* For the worker. Takes over what an earlier process wrote to the tracked pod. */
void vk_lifecycle_inherit(struct vk_entry *entry);

#endif
