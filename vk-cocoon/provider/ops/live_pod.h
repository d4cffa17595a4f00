/* Asks the API server whether an operation's pod still exists, before a write that the cache cannot justify. */
#ifndef VK_PROVIDER_OPS_LIVE_POD_H
#define VK_PROVIDER_OPS_LIVE_POD_H

#include "provider/ops/op.h"

/* Reads the pod past the cache, in up to that many attempts, and lets the entry observe it. CONFLICT: it is gone, or
 * another pod has its name. Any other error: unknown. */
CC_YIELDS CC_MUST_USE int vk_pod_confirm(struct vk_op *op, int attempts, struct cc_err *err);
/* One such attempt. *ret is a reference; ret may be NULL. */
CC_YIELDS CC_MUST_USE int vk_pod_read(struct vk_op *op, const struct cc_pod **ret, struct cc_err *err);

enum vk_pod_presence {
    VK_POD_EXISTS,
    VK_POD_IS_GONE,
    VK_POD_SUCCESSOR_IS_BEING_SAVED, /* another pod has its name, and is terminating with a VM that its policy saves */
};
/* An error means unknown. */
CC_YIELDS CC_MUST_USE int vk_pod_read_presence(struct vk_op *op, enum vk_pod_presence *ret, struct cc_err *err);
/* *ret: the pod that now has the name is on the same node, and has keep-snapshot-on-delete. An error means unknown. */
CC_YIELDS CC_MUST_USE int vk_pod_successor_keeps_snapshot(struct vk_op *op, bool *ret, struct cc_err *err);

#endif
