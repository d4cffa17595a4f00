#include "cocoonset/conclude.h"

#include "base/alloc.h"
#include "base/text.h"
#include "cocoonset/memory/leaving.h"
#include "cocoonset/memory/losses.h"
#include "cocoonset/pass/set_writes.h"
#include "cocoonset/pass/status_writes.h"
#include "cocoonset/requests/suspend.h"
#include "plan/waiting.h"

#define FAILURE_BYTES_MAX 1024

/* Each status write causes a reconcile at once. An error whose message differs every time, by a request id for example,
 * would otherwise be retried without backoff. */
static const char *failure_message(struct op_pass *pass, const struct cc_err *failure) {
    char *message cc_cleanup(cc_free_p) = cc_utf8_publishable(failure->msg, FAILURE_BYTES_MAX);
    struct op_set_notes *notes = op_notes_put(&pass->controller->notes, pass->set);
    struct cc_mono now = cc_now_mono();
    if (!notes || cc_text_equal(message, pass->failure) ||
        (pass->failure && cc_mono_diff_ms(now, notes->failure_shown) < OP_FAILURE_MESSAGE_HOLD_MS))
        return pass->failure;
    notes->failure_shown = now;
    return cc_arena_strdup(&pass->arena, message);
}

/* A reconcile that has created or deleted a pod knows an outdated list of them, and the next one follows at once. So
 * does the next one after a conflict. */
static bool is_followed_at_once(const struct op_pass *pass, int rc, const struct cc_reconcile_result *result) {
    return rc == CC_CONFLICT || pass->written.has_deleted_pod ||
           (rc == 0 && result->requeue_after_ms == OP_REQUEUE_WRITE_MS && !pass->written.phase);
}

CC_YIELDS static int write_status(struct op_pass *pass, const struct cc_err *failure, struct cc_err *err) {
    const char *shown = pass->failure;
    pass->failure = failure->code == CC_OK ? NULL : failure_message(pass, failure);
    if (pass->written.phase)
        return pass->failure == shown ? 0 : op_pass_write_status(pass, pass->written.phase, err);
    /* The present status may be all that still names the VM of a pod that has gone. */
    int rc = failure->code == CC_OK || pass->written.has_store_failed ? 0 : op_take_care_of_leaving(pass, err);
    if (rc != 0)
        return rc;
    if (cc_cocoonset_is_suspended(pass->set))
        return op_suspend_write_stalled(pass, failure, err);
    return op_pass_write_status(pass, op_standing_phase(pass), err);
}

/* A node that does not respond causes no event. */
static void watch_nodes(struct op_pass *pass) {
    const struct cc_cocoonset_status *status = &pass->set->status;
    bool is_waiting = cc_condition_find(status->conditions, status->condition_count, OP_CONDITION_RECONCILING) ||
                      cc_condition_find(status->conditions, status->condition_count, OP_CONDITION_STALLED);
    int64_t wait_ms = is_waiting ? op_wait_recheck_ms(pass->set, &pass->pods, cc_now_wall()) : 0;
    if (wait_ms > 0)
        op_pass_recheck_after(pass, wait_ms);
}

int op_conclude(struct op_pass *pass, int rc, const struct cc_reconcile_result *result, struct cc_err *err) {
    if (rc == 0 && pass->discard_failure.code != 0) {
        *err = pass->discard_failure;
        rc = err->code;
    }
    struct cc_err failure = rc != 0 ? *err : (struct cc_err){0};
    struct cc_err own = {0};
    /* Without guests it ended before it knew the pods, or the set is being deleted. */
    if (rc == CC_CANCELED || !pass->guests.items)
        return rc;
    failure.code = rc;
    int own_rc = op_losses_flush(pass, &own);
    if (own_rc == 0 && !pass->written.has_store_failed && rc != 0 && !op_pass_is_overtaken(pass))
        cc_ignore(op_pass_store(pass, &own), "the status is to show the first failure");
    if (own_rc == 0 && !pass->written.has_status_failed && !op_pass_is_overtaken(pass) &&
        !is_followed_at_once(pass, rc, result))
        own_rc = write_status(pass, &failure, &own);
    if (rc == 0 && own_rc == 0 && result->requeue_after_ms == 0)
        watch_nodes(pass);
    if (rc != 0 || own_rc == 0)
        return rc;
    *err = own;
    return own_rc;
}
