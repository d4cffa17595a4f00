/* Linux guests, and every other that is neither Windows nor macOS. */
#ifndef VK_PROVIDER_GUEST_LINUX_H
#define VK_PROVIDER_GUEST_LINUX_H

#include "provider/guest/type.h"

extern const struct vk_guest_type vk_linux_guest;
/* By the pod or by the VM: one that was adopted may differ from its pod. */
bool vk_is_firecracker(const struct cc_vm_spec *spec, const struct vk_vm *vm);

#endif
