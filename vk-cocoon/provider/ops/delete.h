/* DeletePod (decisions 55, 57 and 83). */
#ifndef VK_PROVIDER_OPS_DELETE_H
#define VK_PROVIDER_OPS_DELETE_H

#include "provider/ops/op.h"

/* 0: the VM is gone or known to be absent, its state is kept as the policy says, and the pod is forgotten. The pod need
 * not be tracked. After an error the delete can be repeated. */
CC_YIELDS CC_MUST_USE int vk_op_delete(struct vk_op *op, struct cc_err *err);

#endif
