/* What is left of a hibernate after a crash, a reboot or a failed attempt (decisions 86 and 94).
 *
 * A complete local save is the guest until the VM has run after it: it is pushed or restored, and the VM is never
 * cold-booted over it. Where only something older is left, that is reported as a loss. */
#ifndef VK_PROVIDER_OPS_HIBERNATE_RECOVERY_H
#define VK_PROVIDER_OPS_HIBERNATE_RECOVERY_H

#include "provider/ops/op.h"

/* No VM is bound. Finds and binds the VM, or makes sure of a durable snapshot and publishes `hibernated`. When there is
 * neither it fails with op->is_final. */
CC_YIELDS CC_MUST_USE int vk_op_find_snapshot(struct vk_op *op, struct cc_err *err);
/* Continues the hibernate at the step that is missing. Unbinds a VM that is gone. */
CC_YIELDS CC_MUST_USE int vk_op_retry_hibernate(struct vk_op *op, struct cc_err *err);
/* The VM is SAVED and is to run. Afterwards it is UP, or REMOVING when the guest is to resume from its durable
 * snapshot, or unbound when it is gone. A VM that is down for another reason is left to ops/check_vm.h. */
CC_YIELDS CC_MUST_USE int vk_hibernate_undo(struct vk_op *op, struct cc_err *err);
/* For a VM whose remove is pending. *ret: the host has its save, and the tag has lost it since or still may. */
CC_YIELDS CC_MUST_USE int vk_hibernate_needs_push(struct vk_op *op, bool *ret, struct cc_err *err);
/* vk_op_finish_hibernate, after another push if one is needed. */
CC_YIELDS CC_MUST_USE int vk_op_retry_remove(struct vk_op *op, struct cc_err *err);

/* The pod reports that its VM is gone, so the operator replaces it. A save of that VM may be older than its copies. */
bool vk_awaits_failover(const struct vk_op *op);
/* Returns NOT_FOUND, with the message for a pod that must start no other guest (cc_pod_fails_over). */
CC_MUST_USE int vk_leave_to_failover(const struct vk_op *op, struct cc_err *err);

#endif
