/* A snapshot of a guest that keeps running, for a CocoonSnapshot. The operator requests it with an annotation
 * (CC_KEY_CAPTURE_PREFIX), and finds the result in the registry. It has a local name and a tag of its own, so neither a
 * failure nor a crash touches what a hibernate has stored. A complete tag is never written again.
 *
 * A node runs one named snapshot and one checkpoint at a time. Any request for the pod interrupts both; a checkpoint
 * also gives way to the hibernate or delete of any other pod. */
#ifndef VK_PROVIDER_OPS_CAPTURE_H
#define VK_PROVIDER_OPS_CAPTURE_H

#include "provider/ops/op.h"

/* Handles at most one request, and sets the timer for the next. A failure is published and retried here. */
CC_YIELDS CC_MUST_USE int vk_op_capture(struct vk_op *op, struct cc_err *err);
/* For the worker, after any other action: posts VK_ON_CAPTURE if the pod has a request for its VM. */
void vk_capture_notice(struct vk_entry *entry, enum vk_pod_event event);
/* Interrupts the capture under way if its request is withdrawn or its pod is going. */
void vk_capture_end_if_unwanted(struct vk_entry *entry);

#endif
