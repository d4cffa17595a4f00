/* A guest can be resumed with the space that its pause left, even if the host was short by then. For such pauses, the
 * node keeps that amount in options.pause_journal, as an object of VM names and bytes beyond the reserve. */
#ifndef VK_PROVIDER_HOST_SPACE_PAUSES_H
#define VK_PROVIDER_HOST_SPACE_PAUSES_H

#include "provider/state/context.h"

#define VK_PAUSES_MAX 4096 /* beyond that, the oldest is forgotten */

void vk_pauses_load(struct vk_provider *provider);
/* After the guest's VM has been removed. A failure to store is logged. */
CC_YIELDS void vk_pause_note(struct vk_provider *provider, const char *vm_name, int64_t memory_bytes);
CC_YIELDS void vk_pause_forget(struct vk_provider *provider, const char *vm_name);
/* What that guest's pause left to spare. False if it left enough, or is unknown. */
bool vk_pause_find(const struct vk_provider *provider, const char *vm_name, int64_t *ret_spare);

#endif
