/* The push for a pod's snapshot policy. No record protects :latest, so an older save must never be written after a
 * newer one. */
#ifndef VK_PROVIDER_OPS_PUSH_LATEST_H
#define VK_PROVIDER_OPS_PUSH_LATEST_H

#include "provider/ops/op.h"

/* Before a save. UNAVAILABLE, as a busy pod, while the manifest of an earlier attempt may still arrive. */
CC_MUST_USE int vk_latest_check_due(const struct vk_op *op, struct cc_err *err);
/* Pushes the VM's local snapshot as :latest, or as :previous if the pod was deleted by force and a successor has been
 * saved or is being saved. The caller holds a push slot. */
CC_YIELDS CC_MUST_USE int vk_latest_push(struct vk_op *op, struct cc_err *err);

#endif
