/* The push for a pod's snapshot policy. No record protects :latest, so an older save must never be written after a
 * newer one. */
#ifndef VK_PROVIDER_OPS_PUSH_LATEST_H
#define VK_PROVIDER_OPS_PUSH_LATEST_H

#include "provider/ops/op.h"

/* Pushes the VM's local snapshot as :latest, or as :previous and under a tag of its own if the pod was deleted by force
 * and a successor has been saved, is being saved, or would not wait for this write. The caller holds a push slot, and
 * no earlier write is pending (host/tag_writes.h). */
CC_YIELDS CC_MUST_USE int vk_latest_push(struct vk_op *op, struct cc_err *err);
/* Before a deleted pod's guest is stopped. UNAVAILABLE, as a busy pod, while a write of an earlier pod could replace
 * its :latest (meta/pending_save.h). The pod's lifecycle message says so. */
CC_YIELDS CC_MUST_USE int vk_latest_await_earlier_save(struct vk_op *op, struct cc_err *err);

#endif
