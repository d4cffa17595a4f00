/* Linux guests, and every other that is neither Windows nor macOS.
 *
 * After a guest has rebooted itself, its next resume numbers the interfaces `ethN` from `eth0` again. After the
 * clock is set, it stays behind by the time that the command took to start, which can be seconds on an overloaded
 * host. The main guest of a pool's set gets a new machine id and its host name even if it was booted, since its
 * image may contain an id. Its pod is Ready only after that, and after the reseed of a clone. */
#ifndef VK_PROVIDER_GUEST_LINUX_H
#define VK_PROVIDER_GUEST_LINUX_H

#include "provider/guest/type.h"

extern const struct vk_guest_type vk_linux_guest;
/* By the pod or by the VM: one that was adopted may differ from its pod. */
bool vk_is_firecracker(const struct cc_vm_spec *spec, const struct vk_vm *vm);

#endif
