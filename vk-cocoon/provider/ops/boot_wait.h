/* Waiting for a VM that was started only so that it can be saved. */
#ifndef VK_PROVIDER_OPS_BOOT_WAIT_H
#define VK_PROVIDER_OPS_BOOT_WAIT_H

#include "provider/state/context.h"

#define VK_BOOT_WAIT_MS 120000

/* Returns once the guest's agent responds, the VM is down, or VK_BOOT_WAIT_MS have passed. */
CC_YIELDS void vk_boot_await(struct vk_provider *provider, const char *vm_id, const char *os);

#endif
