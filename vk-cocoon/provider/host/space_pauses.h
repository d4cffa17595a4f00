/* A hibernated guest can be resumed with the free space that its hibernate left, even if that is too little for the
 * reserve with that guest running. For each such hibernate, called a pause here, options.pause_journal maps the VM's
 * name to the bytes that were free beyond the reserve, which may be negative. */
#ifndef VK_PROVIDER_HOST_SPACE_PAUSES_H
#define VK_PROVIDER_HOST_SPACE_PAUSES_H

#include "provider/state/context.h"

#define VK_PAUSES_MAX 4096 /* the journal has this many entries, and forgets the oldest first */

void vk_pauses_load(struct vk_provider *provider);
/* Records the spare space once the guest's VM has been removed. A failure to store it is logged. */
CC_YIELDS void vk_pause_note(struct vk_provider *provider, const char *vm_name, int64_t memory_bytes);
CC_YIELDS void vk_pause_forget(struct vk_provider *provider, const char *vm_name);
/* Sets *ret_spare to the spare space that the guest's pause left. Returns false if it left enough, or is unknown. */
bool vk_pause_find(const struct vk_provider *provider, const char *vm_name, int64_t *ret_spare);

#endif
