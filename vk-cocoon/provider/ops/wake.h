/* Resuming a hibernated pod (contract/07 13.3). The registry tag is never deleted here. */
#ifndef VK_PROVIDER_OPS_WAKE_H
#define VK_PROVIDER_OPS_WAKE_H

#include "provider/ops/op.h"

CC_YIELDS CC_MUST_USE int vk_op_wake(struct vk_op *op, struct cc_err *err);

#endif
