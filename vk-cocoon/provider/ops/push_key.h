/* Whether a pod's snapshots are encrypted, and whether they can be. */
#ifndef VK_PROVIDER_OPS_PUSH_KEY_H
#define VK_PROVIDER_OPS_PUSH_KEY_H

#include "provider/ops/op.h"

bool vk_push_is_encrypted(const struct vk_op *op);
/* UNAVAILABLE when the pod was created for encryption, and this node has since lost that setting. */
CC_MUST_USE int vk_push_check_mode(const struct vk_op *op, struct cc_err *err);
/* For the time before the guest stops: the same, and the errors of vk_keys_current. */
CC_YIELDS CC_MUST_USE int vk_push_check_key(const struct vk_op *op, struct cc_err *err);

#endif
