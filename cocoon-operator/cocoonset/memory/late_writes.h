/* The operator's writes to the registry that time out, and may take effect within late_write_ms. The set is marked
 * before an unordered one (store/fence.h), so that the next leader waits for it too.
 *
 * A request that timed out, lost its connection, or got 502 or 504 may still take effect. Writes of `:hibernate` are
 * ordered however late they are. Any other request is assumed to take effect within 60 seconds of its failure, or
 * never. These rare cases remain:
 * - A late write of an earlier set of the same name is taken for the newer snapshot, if that set had hibernated more
 *   often. This is not reported.
 * - If a write arrives while the guest runs and the pod is then lost, the guest resumes from a checkpoint, or from
 *   that write with `OlderSnapshot`.
 * - A write that is held for over 60 seconds, or whose pod is force-deleted, can replace a later snapshot that has
 *   no pin. Once the registry collects garbage, only the host's copy is left. The same pod still resumes from that
 *   copy, but a new pod gets the older snapshot, with `OlderSnapshot`.
 * - If a late write replaces a pinned snapshot while the operator restarts, the new operator may not keep the pinned
 *   one.
 * - A force-deleted pod's delayed or retried write of `:latest` can replace a newer one, if the set or slot is
 *   created again or has another loss within 105 seconds. A node writes its newer `:latest` again if the registry
 *   still has it, but the operator does not.
 * - If the deletion of a tag after a resume arrives after the next hibernate, the operator puts the tag back. It
 *   does so for 60 seconds, whoever deleted it. If the operator has restarted, the guest boots fresh with
 *   `SnapshotGone`.
 * - If the create of a pod is repeated after a timeout or crash, its guest may boot fresh although it has a
 *   checkpoint.
 * - A resumed guest whose host has died leaves no `:latest`, if its set is deleted just as the operator deletes its
 *   tag.
 * - A node that cannot write `vk-cocoon.writes` no longer waits for a timed-out request after a restart.
 * - If a host's clock is set back, the older of a local copy and a snapshot may be chosen. That needs a snapshot of
 *   a first pod or of a repeated save, or one whose config blob is lost.
 * A late write or repair can also leave a tag, a base or a manifest behind, which costs only storage. So does a slot
 * that leaves a restored set before its first reconcile. */
#ifndef OP_COCOONSET_MEMORY_LATE_WRITES_H
#define OP_COCOONSET_MEMORY_LATE_WRITES_H

#include "cocoonset/pass/pass.h"

/* cc_cache_index of the objects that have the mark. */
CC_NO_YIELD const char *op_index_marked_by_namespace(const struct cc_object *object, struct cc_arena *arena);
/* At the start and the end of each reconcile. */
void op_late_writes_begin(struct op_pass *pass);
CC_YIELDS void op_late_writes_end(struct op_pass *pass);
/* After op_memory_observe, and before any tag is judged. UNAVAILABLE while an unordered write of an earlier reconcile
 * may arrive; then it puts back the tags that the write has removed. */
CC_YIELDS CC_MUST_USE int op_late_writes_await(struct op_pass *pass, struct cc_err *err);
/* A tag that is deleted now may come back. If so, another reconcile is scheduled. */
bool op_late_writes_are_pending(struct op_pass *pass);
/* The same, or an earlier leader may have sent the copy for a fork, a rollback, a failover or a set that was restored
 * from a backup, which leaves no mark. */
bool op_late_copies_are_pending(struct op_pass *pass);

#endif
