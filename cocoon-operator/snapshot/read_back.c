#include "snapshot/read_back.h"

#include "guest/checkpoint.h"
#include "kube/work_queue.h"
#include "meta/keys.h"
#include "store/repairs.h"
#include "store/slots.h"

static bool keeps_a_dropped_guest(const struct op_snapshot_reconcile *reconcile) {
    return op_snapshot_is_kind(reconcile->first, CC_KIND_REPLACED) ||
           op_snapshot_is_kind(reconcile->first, CC_KIND_DISCARDED);
}

/* A backup of the registry may still have the blob. */
CC_YIELDS static int keep_even_if_damaged(struct op_snapshot_reconcile *reconcile,
                                          const struct cc_snapshot_member *member, struct op_stored *stored,
                                          struct cc_err *err) {
    bool may_wait = !op_snapshot_is_older_than(reconcile, OP_REPAIR_PATIENCE_S);
    int rc = op_follow_repair(reconcile->options->kube, reconcile->options->registry, member->vm_name, may_wait, stored,
                              err);
    if (rc != CC_PROTOCOL)
        return rc;
    op_snapshot_event(reconcile, CC_EVENT_WARNING, "SnapshotDamaged",
                      cc_arena_printf(&reconcile->arena,
                                      "the guest of pod %s is damaged, and no node repairs it; restore the blob from a "
                                      "backup of the registry: %s",
                                      member->pod_name, err->msg));
    return 0;
}

int op_snapshot_read_back(struct op_snapshot_reconcile *reconcile, const struct cc_snapshot_member *member,
                          struct op_stored *stored, struct cc_err *err) {
    /* The guest of a first checkpoint or of a restored backup is no longer in :hibernate, so no repair would come. */
    if (!op_stored_is_unread(stored) || op_snapshot_is_for_fork(reconcile) ||
        (*member->source_digest && !keeps_a_dropped_guest(reconcile)))
        return 0;
    struct op_slot slot cc_cleanup(op_slot_release) = {0};
    cc_work_queue_move_to_background(reconcile->queue, cc_object_key(&reconcile->first->base.meta, &reconcile->arena));
    int rc = op_slot_acquire(reconcile->read_backs, op_snapshot_namespace(reconcile), &slot, err);
    if (rc == 0)
        rc = op_stored_read_blobs(reconcile->options->registry, member->vm_name, stored, err);
    if (rc != CC_PROTOCOL)
        return rc;
    if (*member->source_digest)
        return keep_even_if_damaged(reconcile, member, stored, err);
    return op_snapshot_is_older_than(reconcile, OP_REPAIR_PATIENCE_S)
               ? cc_snapshot_unusable(err, rc)
               : cc_err_wrap(err, "wait for its node to repair the snapshot of %s", member->vm_name);
}
