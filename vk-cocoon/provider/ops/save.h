/* Saving the VM op->vm_id under its own name, and taking that back. host/vms.h says how a save is recognised later. */
#ifndef VK_PROVIDER_OPS_SAVE_H
#define VK_PROVIDER_OPS_SAVE_H

#include "provider/ops/op.h"

/* Saves a running VM and verifies that a new snapshot is there (PROTOCOL otherwise). Uses `vm hibernate`. If the
 * runtime lacks that for this VM, the result is UNSUPPORTED, or with may_run_on a snapshot after which the guest keeps
 * running. The state is VK_VM_SAVED from the moment the VM may be stopped, also when the call fails. The guest of a
 * reboot is synced first, and may be saved more than once (ops/reboot.h). */
CC_YIELDS CC_MUST_USE int vk_save_take(struct vk_op *op, bool may_run_on, struct cc_err *err);
/* Undoes the stop with `vm restore`, also in a cancelled fiber. 0: the VM runs, and the state is VK_VM_UP. After an
 * error the VM stays stopped and its snapshot is kept. */
CC_YIELDS CC_MUST_USE int vk_save_roll_back(struct vk_op *op, struct cc_err *err);
/* After a cancelled hibernate whose VM runs: ends a pause, and removes this VM's snapshot so that it is never taken for
 * the guest later. Best effort. */
CC_YIELDS void vk_save_discard(struct vk_op *op);

#endif
