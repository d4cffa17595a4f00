/* Which base a hibernate refers to: the VM's own last one, else the one that its main shares with its
 * forks, else that of the source of its local capture, else that of its template. The shared ones are pushed by the
 * first VM that needs them. */
#ifndef VK_PROVIDER_OPS_PUSH_BASE_H
#define VK_PROVIDER_OPS_PUSH_BASE_H

#include "provider/ops/op.h"

/* Whether the pod's pushes use and write bases. Those of a pod without a set upload all pages. */
bool vk_push_is_incremental(const struct vk_op *op);
/* Finds and checks the base, once for each operation, and keeps it in op->base. That may take as long as a download of
 * the guest, so it is best done while the guest runs. The caller holds a push slot. A failure leaves no base. */
CC_YIELDS void vk_push_base_prepare(struct vk_op *op);
/* Pushes the local snapshot, and then makes it the VM's base. */
CC_YIELDS CC_MUST_USE int vk_push_incremental(struct vk_op *op, const struct vk_push_target *target,
                                              struct cc_err *err);
/* The hooks of an upload that nobody waits for. */
struct vk_background {
    struct cc_push_fence pace;            /* as in cc_pages_push_options */
    struct cc_push_fence before_manifest; /* it must confirm that the pod still exists */
};
/* Pushes a local snapshot as the VM's base. Call it after vk_push_base_prepare. The annotations must name the
 * snapshot's owner. If background is NULL, a hibernate follows, for which the new base is kept in op->base. */
CC_YIELDS CC_MUST_USE int vk_push_base_renew(struct vk_op *op, const char *snapshot,
                                             const struct cc_strmap *annotations,
                                             const struct vk_background *background, struct cc_err *err);
/* For a guest that ends with its pod, unless the pod is gone and may have a successor. Best effort: the deletion of the
 * set drops what is left. */
CC_YIELDS void vk_push_base_drop(struct vk_op *op);

#endif
