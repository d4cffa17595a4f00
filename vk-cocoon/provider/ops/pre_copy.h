/* Before a move or a drain stops a guest, the running guest becomes its VM's base, and the target fetches
 * that. The hibernate then transfers only the pages that have changed since.
 *
 * Only a failover resumes a base, and nothing is written to the pod, which stays `ready`. So to the operator and to
 * the next process, a pre-copy looks like a node that has not yet seen the request. */
#ifndef VK_PROVIDER_OPS_PRE_COPY_H
#define VK_PROVIDER_OPS_PRE_COPY_H

#include "provider/ops/push_base.h"

/* At most one attempt for each request, within options.pre_copy_ms of it. True: the hibernate continues, whatever the
 * outcome. False: the pod waits for a push slot, the hibernate was cancelled, or the host is shutting down. */
CC_YIELDS bool vk_pre_copy(struct vk_op *op);
/* Interrupts a pre-copy whose pod no longer moves, or whose daemon is stopping. */
void vk_pre_copy_end_if_unwanted(struct vk_entry *entry);
/* Unpauses a guest whose save for a pre-copy may have been killed with the last process. */
CC_YIELDS void vk_pre_copy_recover(struct vk_op *op);

/* The steps before and after vk_capture_save, which a periodic copy shares. background: as for vk_push_base_renew. */
CC_YIELDS CC_MUST_USE int vk_pre_copy_prepare(struct vk_op *op, struct cc_err *err);
CC_YIELDS CC_MUST_USE int vk_pre_copy_upload(struct vk_op *op, const struct vk_background *background,
                                             struct cc_err *err);

#endif
