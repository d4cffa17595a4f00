#include "snapshot/read_back.h"

#include "guest/checkpoint.h"
#include "meta/keys.h"
#include "store/repairs.h"

static bool keeps_a_dropped_guest(const struct op_snapshot_reconcile *reconcile) {
    return op_snapshot_is_kind(reconcile->first, CC_KIND_REPLACED) ||
           op_snapshot_is_kind(reconcile->first, CC_KIND_DISCARDED);
}

CC_NO_YIELD static bool may_wait_for_repair(void *reconcile) {
    return !op_snapshot_is_older_than(reconcile, OP_REPAIR_PATIENCE_S);
}

int op_snapshot_read_back(struct op_snapshot_reconcile *reconcile, const struct cc_snapshot_member *member,
                          struct op_stored *stored, struct cc_err *err) {
    /* The last copy of a guest that its node did not save may be hours old, and no node would repair it. */
    bool is_last_copy = op_snapshot_is_kind(reconcile->first, CC_KIND_DISCARDED) &&
                        *op_stored_annotation(stored, OP_ANNOTATION_DISCARDED_BY);
    /* The guest of a first checkpoint or of a restored backup is no longer in :hibernate, so no repair would come. */
    if ((!op_stored_is_unread(stored) && !is_last_copy) || op_snapshot_is_for_fork(reconcile) ||
        (*member->source_digest && !keeps_a_dropped_guest(reconcile)))
        return 0;
    bool is_kept_anyway = *member->source_digest && !is_last_copy;
    const struct op_deferred_read read = {.kube = reconcile->options->kube,
                                          .registry = reconcile->options->registry,
                                          .vm_name = member->vm_name,
                                          .queue = reconcile->queue,
                                          .object = &reconcile->first->base.meta,
                                          .slots = reconcile->read_backs,
                                          .may_wait = is_kept_anyway ? may_wait_for_repair : NULL,
                                          .ctx = reconcile,
                                          .awaits_repair = &reconcile->awaits_repair};
    int rc = op_stored_read_back(&read, stored, err);
    if (rc != CC_PROTOCOL)
        return rc;
    if (is_kept_anyway) {
        /* Event SnapshotDamaged (Warning, CocoonSnapshot): The guest that a rollback or discard keeps has a damaged
         * blob, and no node repairs it. Restore the blob from a backup. */
        op_snapshot_event(
            reconcile, CC_EVENT_WARNING, "SnapshotDamaged",
            cc_arena_printf(&reconcile->arena, "the guest of pod %s" OP_UNREPAIRED, member->pod_name, err->msg));
        return 0;
    }
    if (is_last_copy || !may_wait_for_repair(reconcile))
        return cc_snapshot_unusable(err, rc);
    const struct cc_err damage = *err;
    return cc_err_set(err, rc, "%s", damage.msg); /* which is no longer final */
}
