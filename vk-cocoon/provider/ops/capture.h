/* A snapshot of a guest that keeps running, for a CocoonSnapshot. The operator requests it with an annotation
 * (CC_KEY_CAPTURE_PREFIX), and finds the result in the registry. It has a local name and a tag of its own, so neither a
 * failure nor a crash touches what a hibernate has stored. A complete tag is never written again. The local
 * snapshot of a named one stays in the snapshot cache. A local capture is only saved (ops/fork_capture.h).
 *
 * A node runs one local capture, one named snapshot and one checkpoint at a time. Any request for the pod interrupts
 * its push; a checkpoint also gives way to the hibernate or delete of any other pod. */
#ifndef VK_PROVIDER_OPS_CAPTURE_H
#define VK_PROVIDER_OPS_CAPTURE_H

#include "provider/ops/op.h"

/* Handles at most one request, and sets the timer for the next. A failure is published and retried here. */
CC_YIELDS CC_MUST_USE int vk_op_capture(struct vk_op *op, struct cc_err *err);
/* For the worker, after any other action: posts VK_ON_CAPTURE if the pod has a request for its VM. */
void vk_capture_notice(struct vk_entry *entry, enum vk_pod_event event);
/* Whether the pod has a request that the worker has not yet tried, or that waits for its turn. */
bool vk_capture_is_pending(const struct vk_entry *entry);
/* Interrupts the capture under way if its request is withdrawn or its pod is going. */
void vk_capture_end_if_unwanted(struct vk_entry *entry);

/* The steps that a pre-copy shares. The local snapshot's name is valid during the capture. */
const char *vk_capture_name(struct vk_op *op);
/* Checks the spool's space, and opens the base. */
CC_YIELDS CC_MUST_USE int vk_capture_prepare(struct vk_op *op, struct cc_err *err);
/* Pauses the guest for a local snapshot, which the caller removes whatever the result. */
CC_YIELDS CC_MUST_USE int vk_capture_save(struct vk_op *op, struct cc_err *err);
/* Adds the manifest's annotations about the guest, after the save. A pre-copy has no tag, and passes NULL. */
CC_YIELDS void vk_capture_describe(struct vk_op *op, const char *name, const char *tag, struct cc_strmap *annotations);
CC_YIELDS void vk_capture_remove(struct vk_op *op);
/* For VK_PAUSE_UNKNOWN. */
CC_YIELDS CC_MUST_USE int vk_capture_end_pause(struct vk_op *op, struct cc_err *err);

#endif
