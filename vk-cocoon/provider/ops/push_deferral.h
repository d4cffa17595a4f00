/* Which pushes may leave the read-back of their base for later, with SNAPSHOT_BASE_CHECK=deferred. */
#ifndef VK_PROVIDER_OPS_PUSH_DEFERRAL_H
#define VK_PROVIDER_OPS_PUSH_DEFERRAL_H

#include "provider/host/pending_checks.h"
#include "provider/ops/op.h"

/* True for a plain hibernate and for a fork's capture. All other snapshots are meant to outlive the host. */
bool vk_push_may_defer(const struct vk_op *op);

struct vk_deferral {
    struct vk_check *check;       /* for vk_check_pushed */
    struct vk_push_target target; /* to push instead of the original; it points into this struct */
    const struct vk_push_target *original;
    struct cc_strmap annotations;
    struct cc_push_fence before_repeat;
};
/* Records the pending check of a push that is about to begin. False: the push has to read all packs after all. */
CC_YIELDS CC_MUST_USE bool vk_push_defer(struct vk_op *op, const struct vk_push_target *target,
                                         struct vk_deferral *ret);

#endif
