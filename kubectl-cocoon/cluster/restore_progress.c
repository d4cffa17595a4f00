#include "cluster/restore_progress.h"

#include "base/text.h"
#include "cluster/named_snapshot.h"
#include "cluster/set_progress.h"

#define REASON_NOT_READY "SnapshotNotReady"

CC_YIELDS static int check_can_complete(const struct kc_change *change, const struct cc_restore_status *status,
                                        const char *if_pending, struct cc_err *err) {
    if (cc_text_equal(status->phase, CC_RESTORE_FAILED) || cc_text_equal(status->phase, CC_RESTORE_SKIPPED))
        return cc_err_set(err, CC_INVALID, "CocoonSet %s was not restored (%s): %s", change->name, status->phase,
                          status->message);
    if (!cc_text_equal(status->phase, CC_RESTORE_PENDING))
        return 0;
    /* The snapshot may have failed since the operator last looked. */
    if (cc_text_equal(status->reason, REASON_NOT_READY))
        return kc_named_snapshot_check(change->app, status->request.snapshot_name, err);
    return cc_err_set(err, CC_INVALID, "CocoonSet %s cannot be restored: %s. %s", change->name, status->message,
                      if_pending);
}

int kc_restore_progress(const struct kc_change *change, const struct cc_cocoonset *set,
                        const struct cc_restore_status *status, const char *if_pending, struct kc_progress *ret,
                        struct cc_err *err) {
    bool is_seen = set->status.observed_generation >= change->generation;
    int rc = 0;

    ret->is_done = false;
    if (cc_object_is_deleting(&set->base.meta))
        return cc_err_set(err, CC_INVALID, "stopped waiting: CocoonSet %s is being deleted", change->name);
    kc_progress_describe_set(ret, set, is_seen);
    if (!status)
        return 0;
    if (!cc_text_equal(status->phase, CC_RESTORE_COMPLETED)) {
        snprintf(ret->text, sizeof ret->text, "%s: %s, %s", change->name, status->phase, status->message);
        rc = check_can_complete(change, status, if_pending, err);
    } else if (is_seen) {
        rc = kc_set_has_settled(change->app, set, &ret->is_done, err);
    }
    if (rc == 0 && !ret->is_done)
        kc_progress_add_transfers(change->app, change->name, ret);
    return rc;
}
