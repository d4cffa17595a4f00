/* VMs without a pod. */
#ifndef VK_PROVIDER_HOST_ORPHANS_H
#define VK_PROVIDER_HOST_ORPHANS_H

#include "provider/state/context.h"

/* Reports the VM and keeps it. The next create of its name adopts it. */
void vk_orphan_handle(struct vk_provider *provider, const struct vk_vm *vm);

#endif
