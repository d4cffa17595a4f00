/* The only two ways in which a node changes a :hibernate tag (decision 41).
 *
 * A tag belongs to the pod that has the name now. While a node is partitioned its pods can be deleted by force, and the
 * guest may run elsewhere and be hibernated there. A registry has no conditional write, so the API server is asked at
 * the last moment, and without a response nothing is written. */
#ifndef VK_PROVIDER_OPS_TAG_H
#define VK_PROVIDER_OPS_TAG_H

#include "meta/snapshot_owner.h"
#include "provider/ops/op.h"

struct vk_tag {
    bool is_present;
    bool is_of_eviction;  /* the eviction of this very pod made it */
    bool is_of_later_pod; /* a successor of this pod saved it */
    bool is_of_namesake;  /* an earlier namespace of this name owns it (cc_snapshot_is_of_namesake) */
    const char *refusal;  /* why it is not this pod's, with the remedy, in op->arena; NULL = it is, or it is absent */
    struct cc_position position;
    struct cc_strmap annotations; /* in op->arena */
};
/* Sets refusal and is_of_namesake for a tag whose owner has been read already. */
CC_YIELDS CC_MUST_USE int vk_tag_judge_owner(struct vk_op *op, const char *tag, const struct cc_snapshot_owner *owner,
                                             struct vk_tag *ret, struct cc_err *err);
/* One request to the registry, which the node must have. */
CC_YIELDS CC_MUST_USE int vk_tag_look_up(struct vk_op *op, const char *tag, struct vk_tag *ret, struct cc_err *err);
/* 0: the pod may restore and overwrite its :hibernate tag, or there is no registry. DENIED with the remedy when the tag
 * has another owner (decision 85). Asks the registry once for each operation. */
CC_YIELDS CC_MUST_USE int vk_tag_check_owner(struct vk_op *op, struct cc_err *err);
/* True when the pod is evicted and the registry has its snapshot, or may have it and cannot be asked. The next pod
 * resumes from that tag even if this node is never heard of again, so the guest must not run here any more. */
CC_YIELDS bool vk_tag_may_end_eviction(struct vk_op *op);
/* Pushes the local snapshot with its owner. The caller holds a push slot and has looked the tag up. fence may be NULL.
 */
CC_YIELDS CC_MUST_USE int vk_tag_push_in_slot(struct vk_op *op, const char *tag, const struct cc_push_fence *fence,
                                              struct cc_err *err);
/* Checks the owner, pushes the local snapshot and reads the tag back. Waits for a push slot unless the entry holds one,
 * and releases it. While an earlier request may still change the tag, it then waits, and pushes again if one did. 0
 * without a registry. */
CC_YIELDS CC_MUST_USE int vk_tag_push(struct vk_op *op, struct cc_err *err);
/* 0 without a registry, and for the tag of another owner, which stays. */
CC_YIELDS CC_MUST_USE int vk_tag_drop(struct vk_op *op, struct cc_err *err);

#endif
