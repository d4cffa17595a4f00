/* Picking a pod up where a cancelled hibernate or an earlier process has left it. */
#ifndef VK_PROVIDER_OPS_RECOVER_H
#define VK_PROVIDER_OPS_RECOVER_H

#include "provider/ops/op.h"

/* Tracks a pod that startup found, with the state that its annotations show. */
CC_YIELDS CC_MUST_USE int vk_op_adopt(struct vk_op *op, struct cc_err *err);
CC_YIELDS CC_MUST_USE int vk_op_resume_hibernate(struct vk_op *op, struct cc_err *err);
CC_YIELDS CC_MUST_USE int vk_op_resume_setup(struct vk_op *op, struct cc_err *err);
/* The `op` label of a resumed setup. Pure. */
const char *vk_resumed_setup_name(enum vk_setup setup, const struct vk_guest_type *type);

CC_YIELDS CC_MUST_USE int vk_op_undo_hibernate(struct vk_op *op, struct cc_err *err);
CC_YIELDS CC_MUST_USE int vk_op_recover(struct vk_op *op, struct cc_err *err);
CC_YIELDS CC_MUST_USE int vk_op_echo(struct vk_op *op, struct cc_err *err);

#endif
