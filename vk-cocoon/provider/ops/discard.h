/* The rule that no deletion of a pod destroys a guest: while its set stays, the guest is saved under the tag of
 * meta/discarded.h before its VM is removed. Every edit, rebuild and scale-down ends in such a deletion. The operator
 * takes no part until the pod has gone. */
#ifndef VK_PROVIDER_OPS_DISCARD_H
#define VK_PROVIDER_OPS_DISCARD_H

#include "provider/host/vms.h"
#include "provider/ops/op.h"

/* Asks the API server. *ret: the rule applies to this pod. An error means unknown, and the VM must stay. */
CC_YIELDS CC_MUST_USE int vk_discard_is_kept(struct vk_op *op, bool *ret, struct cc_err *err);
/* For a VM that is down and not saved: boots it, since only a running VM can be saved, and inspects it again. Does
 * nothing if it is what an interrupted remove has left. */
CC_YIELDS CC_MUST_USE int vk_discard_boot(struct vk_op *op, struct vk_guest *guest, struct cc_err *err);
/* Writes the tag: as a copy of op->pushed if this operation has pushed, else from the local snapshot. The caller holds
 * a push slot. */
CC_YIELDS CC_MUST_USE int vk_discard_push(struct vk_op *op, struct cc_err *err);
/* For the failure in *err. 0 if a user has given the guest up; else its code, and the message says how to do that. */
CC_MUST_USE int vk_discard_judge_failure(const struct vk_op *op, struct cc_err *err);
/* The pod alone shows that its guest is given up, as after a forced deletion. */
bool vk_discard_is_exempt(const struct vk_op *op);

#endif
