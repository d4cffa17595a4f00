/* The node's part of the commit protocol (docs/internals/snapshot-record.md). For a pod that the operator has not
 * numbered, nothing is written and the tag alone counts. */
#ifndef VK_PROVIDER_OPS_COMMIT_H
#define VK_PROVIDER_OPS_COMMIT_H

#include "meta/epoch.h"
#include "provider/host/copy_age.h"
#include "provider/host/evidence.h"
#include "provider/ops/op.h"

/* Takes the pod's next epoch for this operation's push. The next write of the lifecycle state carries it. */
void vk_commit_begin(struct vk_op *op);
/* Before a push: 0 once the API server has op->memory's epoch, so that no later save gets the same. */
CC_YIELDS CC_MUST_USE int vk_commit_reserve(struct vk_op *op, struct cc_err *err);
/* After that push: the write that clears the VM id carries the digest, and is the commit. */
void vk_commit_stage(struct vk_op *op);
bool vk_commit_is_staged(const struct vk_op *op);
/* Of this operation's push to :hibernate, or to another tag for the deletion of its pod. */
struct cc_position vk_commit_position(const struct vk_op *op, const char *tag);

/* The reference is in op->arena. DENIED when the committed snapshot has another owner. */
CC_YIELDS CC_MUST_USE int vk_commit_find(struct vk_op *op, struct vk_committed *ret, struct cc_err *err);
/* vk_evidence_lookup, but of the manifest that the guest would resume from: an outdated tag may be of another image. */
CC_YIELDS void vk_commit_find_evidence(struct vk_op *op, struct vk_evidence *ret);

#endif
