/* VMs without a pod (contract/07 14.4). */
#ifndef VK_PROVIDER_HOST_ORPHANS_H
#define VK_PROVIDER_HOST_ORPHANS_H

#include "provider/state/context.h"

/* Applies the orphan policy. A VM that could not be destroyed for want of a response is retried in the background. */
CC_YIELDS void vk_orphan_handle(struct vk_provider *provider, const struct vk_vm *vm);

#endif
