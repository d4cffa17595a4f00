/* A VM that may have stopped by itself (decisions 50 and 97). One that is down is started,
 * one that is gone has its pod evicted, and while its state is unknown it is kept. Both functions always return 0: what
 * cannot be resolved now is checked again with backoff. */
#ifndef VK_PROVIDER_OPS_CHECK_VM_H
#define VK_PROVIDER_OPS_CHECK_VM_H

#include "provider/ops/op.h"

CC_YIELDS CC_MUST_USE int vk_op_check_vm(struct vk_op *op, struct cc_err *err);
/* For a guest whose type has `repair`. */
CC_YIELDS CC_MUST_USE int vk_op_repair(struct vk_op *op, struct cc_err *err);

#endif
