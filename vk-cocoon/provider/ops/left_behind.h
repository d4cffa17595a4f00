/* A pod that was deleted by force while its Node was unreachable has not given its guest up: it was failed over. Its VM
 * is therefore not removed, but becomes an orphan, as it does if vk-cocoon was not running (host/set_aside.h). */
#ifndef VK_PROVIDER_OPS_LEFT_BEHIND_H
#define VK_PROVIDER_OPS_LEFT_BEHIND_H

#include "provider/ops/op.h"

/* For a delete. *ret_is_left: the pod is forgotten and its VM stays, which completes the delete. An error means
 * unknown. */
CC_YIELDS CC_MUST_USE int vk_leave_vm_if_lost(struct vk_op *op, bool *ret_is_left, struct cc_err *err);

#endif
