/* Takes a running VM to `ready`. A step that fails is checked again for as long as the VM is the pod's (decision 93).
 */
#ifndef VK_PROVIDER_OPS_READY_H
#define VK_PROVIDER_OPS_READY_H

#include "provider/ops/op.h"

/* Begins the steps at `first`; the worker runs them after this operation. The phase is CREATING or FAILED_SETUP. */
CC_YIELDS void vk_ready_begin(struct vk_op *op, enum vk_step first, bool is_wake);
/* The same for a VM that was just bound, except that it skips the steps that the VM does not need. */
CC_YIELDS void vk_ready_begin_if_needed(struct vk_op *op, enum vk_step first, bool needs_lease);
/* A ready pod whose guest boots again is `creating` until the agent runs and the guest has its variables. */
CC_YIELDS void vk_ready_after_cold_boot(struct vk_op *op);
/* For a VM that was there before and is to run: `creating`, its id, a check that it is up, and all steps. */
CC_YIELDS void vk_ready_again(struct vk_op *op);
/* Runs the steps until one has to wait. Always 0: a step publishes its own failure. */
CC_YIELDS CC_MUST_USE int vk_op_set_up(struct vk_op *op, struct cc_err *err);

#endif
