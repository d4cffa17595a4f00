/* The only two ways in which a node changes a :hibernate tag (contract/07 13.2, decision 41).
 *
 * A tag belongs to the pod that has the name now. While a node is partitioned its pods can be deleted by force, and the
 * guest may run elsewhere and be hibernated there. A registry has no conditional write, so the API server is asked at
 * the last moment, and without a response nothing is written. */
#ifndef VK_PROVIDER_OPS_TAG_H
#define VK_PROVIDER_OPS_TAG_H

#include "provider/ops/op.h"

/* Reads the pod past the cache, in up to that many attempts, and lets the entry observe it. CONFLICT: it is gone, or
 * another pod has its name. Any other error: unknown. */
CC_YIELDS CC_MUST_USE int vk_pod_confirm(struct vk_op *op, int attempts, struct cc_err *err);
/* One request to the registry: an error when a push to that tag would have no chance. */
CC_YIELDS CC_MUST_USE int vk_tag_check_registry(struct vk_op *op, const char *tag, struct cc_err *err);
/* Pushes the local snapshot and reads the tag back. Waits for a push slot unless the entry holds one, and releases it.
 * 0 without a registry. */
CC_YIELDS CC_MUST_USE int vk_tag_push(struct vk_op *op, struct cc_err *err);
/* 0 without a registry. */
CC_YIELDS CC_MUST_USE int vk_tag_drop(struct vk_op *op, struct cc_err *err);

#endif
