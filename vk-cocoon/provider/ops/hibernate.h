/* Hibernate (decisions 42 and 82).
 *
 * The order is what keeps the guest: get a push slot, reach the API server and the registry, stop the VM at its
 * snapshot, push and read the tag back, clear the id, remove the VM, release its leases, report. The guest runs until
 * the stop, and is restored in place after any failure between the stop and the remove. */
#ifndef VK_PROVIDER_OPS_HIBERNATE_H
#define VK_PROVIDER_OPS_HIBERNATE_H

#include "provider/ops/op.h"

/* After 0 the VM is still bound if the hibernate was cancelled, or waits for a push slot. */
CC_YIELDS CC_MUST_USE int vk_op_hibernate(struct vk_op *op, struct cc_err *err);
/* The same for a VM that an earlier attempt has saved: its local snapshot is pushed as it is. */
CC_YIELDS CC_MUST_USE int vk_hibernate_from_push(struct vk_op *op, struct cc_err *err);
/* The same from the remove on. A VM that turns out to run is kept, and its tag deleted. */
CC_YIELDS CC_MUST_USE int vk_op_finish_hibernate(struct vk_op *op, struct cc_err *err);
/* For a guest that cannot be saved: UNSUPPORTED, and the phase `failed` until the request is taken back. */
CC_YIELDS CC_MUST_USE int vk_op_refuse_hibernate(struct vk_op *op, struct cc_err *err);

/* Single steps, for ops/hibernate_recovery.c. The push is counted, and sets op->reason when it fails. */
CC_YIELDS CC_MUST_USE int vk_hibernate_push(struct vk_op *op, struct cc_err *err);
/* The VM is gone and its snapshot durable. was_cleared: the VM's id is off the pod already. */
CC_YIELDS void vk_hibernate_report(struct vk_op *op, bool was_cleared);
/* Tells the user, before any request, that the bound VM will not be hibernated (runtime/resumable.h). */
void vk_hibernate_warn_if_unresumable(const struct vk_op *op);

#endif
