/* The address of a pod's VM. The strings are borrowed until the next yield; "" = none. */
#ifndef VK_PROVIDER_HOST_ADDRESS_H
#define VK_PROVIDER_HOST_ADDRESS_H

#include "provider/state/entry.h"

/* Reads the lease file when the address is leased. */
CC_NO_YIELD const char *vk_address_of(struct vk_entry *entry);
/* The result of the last read, for as long as the VM has the same MAC. */
const char *vk_address_known(const struct vk_entry *entry);
/* Stands for the bound VM's address until the lease file says otherwise. */
void vk_address_remember(struct vk_entry *entry, const char *ip);

#endif
