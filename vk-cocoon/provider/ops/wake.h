/* Resuming a hibernated pod. The registry tag is never deleted here. */
#ifndef VK_PROVIDER_OPS_WAKE_H
#define VK_PROVIDER_OPS_WAKE_H

#include "provider/ops/op.h"

CC_YIELDS CC_MUST_USE int vk_op_wake(struct vk_op *op, struct cc_err *err);
/* The error of a wake whose `creating` could not be written. No guest may run while its pod says `hibernated`, because
 * the operator then takes the tag for its newest state. */
CC_MUST_USE int vk_wake_unreported(const struct vk_entry *entry, struct cc_err *err);

#endif
