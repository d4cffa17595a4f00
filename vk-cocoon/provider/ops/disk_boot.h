/* Waits until a guest has booted from the disk of its snapshot (ops/reboot.h).
 *
 * Until then its VM is not bound, and its pod shows no VM. So the snapshot remains the guest for every other operation
 * and for the operator, and a VM that fails to boot can be removed without a loss. */
#ifndef VK_PROVIDER_OPS_DISK_BOOT_H
#define VK_PROVIDER_OPS_DISK_BOOT_H

#include "provider/ops/op.h"

/* Whether the pod is to boot a disk, and has never shown a VM. A VM with its name may then still be booting. */
bool vk_disk_boot_is_pending(const struct cc_pod *pod);
/* Returns 0 once the guest's agent has responded, and the pod has lost CC_KEY_BOOT_PENDING. If the VM stops, or the
 * pod's time for the agent passes, this removes the VM and fails with the reason CC_POD_REASON_NOT_BOOTED. It also
 * removes the VM if the pod is deleted or the host shuts down. After any error the VM may still exist. The caller holds
 * a reference to it. */
CC_YIELDS CC_MUST_USE int vk_disk_boot_await(struct vk_op *op, const struct vk_vm *vm, struct cc_err *err);
/* Removes the VM of a pending boot, and releases its address. The caller holds a reference to it. */
CC_YIELDS CC_MUST_USE int vk_disk_boot_remove(struct vk_op *op, const struct vk_vm *vm, struct cc_err *err);

#endif
