/* CreatePod. */
#ifndef VK_PROVIDER_OPS_CREATE_H
#define VK_PROVIDER_OPS_CREATE_H

#include "provider/ops/op.h"

/* After a failure the pod is not tracked, so that its next delivery is a create again. */
CC_YIELDS CC_MUST_USE int vk_op_create(struct vk_op *op, struct cc_err *err);

#endif
