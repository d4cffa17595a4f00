/* Reports on a pod (CC_KEY_LAST_USE) when its guest last had an exec, attach or port-forward session. A session that
 * stays open counts as use throughout. The writes are made in the background, and none of these functions yields. */
#ifndef VK_PROVIDER_MONITOR_LAST_USE_H
#define VK_PROVIDER_MONITOR_LAST_USE_H

#include "provider/state/entry.h"

#define VK_LAST_USE_DELAY_MS 10000  /* before the first write, so that a short-lived sandbox costs none */
#define VK_LAST_USE_PERIOD_MS 60000 /* between writes */

/* A session has begun or ended. It counts only while the guest runs. */
void vk_last_use_note(struct vk_entry *entry);
/* Starts the write of a use that is not yet reported: the guest is about to hibernate, and its pod may then go. */
void vk_last_use_flush(struct vk_entry *entry);
/* After each action of the worker, so that the use of a deleted pod is not reported on its successor. */
void vk_last_use_forget_deleted(struct vk_entry *entry);

#endif
