/* A guest's memory has the addresses that its programs have resolved, so they stay open wherever that memory runs. */
#ifndef VK_PROVIDER_HOST_OPEN_ADDRESSES_H
#define VK_PROVIDER_HOST_OPEN_ADDRESSES_H

#include "provider/state/entry.h"

/* After a save of the VM that began at `began`. */
CC_YIELDS void vk_addresses_save(struct vk_provider *provider, const char *vm_name, const char *snapshot,
                                 struct cc_mono began);
/* After vk_launch_begin, for a VM that continues from that local snapshot. */
void vk_addresses_restore(struct vk_provider *provider, const char *vm_name, const char *snapshot);
/* The same with the snapshot's document, which may be NULL or "". */
void vk_addresses_restore_from(struct vk_provider *provider, const char *vm_name, const char *document);

#endif
