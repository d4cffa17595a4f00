#include "plan/failure.h"

#include "api/cocoonclaim.h"
#include "api/conditions.h"
#include "api/ready_condition.h"
#include "base/text.h"
#include "meta/credentials.h"
#include "meta/disk_pressure.h"
#include "meta/state_loss.h"
#include "plan/environment.h"
#include "plan/waiting.h"

#define LOSS_SHOWN_S 600 /* the copy runs again, and its user may go on with it */

struct failure {
    const char *reason; /* NULL = none */
    const char *what, *cause;
};

static struct cc_condition find(const struct cc_cocoonset_status *status, const char *type) {
    const struct cc_condition *found = cc_condition_find(status->conditions, status->condition_count, type);

    return found ? *found : (struct cc_condition){0};
}

/* Only a user or an administrator can end these. */
static struct failure find_lasting(const struct cc_cocoonset *set, const struct cc_cocoonset_status *status) {
    const struct cc_restore_status *origin = &set->origin_status;
    struct cc_condition waiting = find(status, OP_CONDITION_RECONCILING),
                        variables = find(status, OP_CONDITION_ENVIRONMENT);

    if (cc_text_equal(origin->phase, CC_RESTORE_FAILED))
        return (struct failure){CC_CLAIM_TEMPLATE_FAILED, "cannot start", origin->message};
    if (cc_text_equal(origin->phase, CC_RESTORE_PENDING) && !cc_text_equal(origin->reason, "SnapshotNotReady"))
        return (struct failure){origin->reason, "cannot start", origin->message};
    if (cc_text_equal(waiting.reason, CC_REASON_REGISTRY_OPEN))
        return (struct failure){waiting.reason, "waits", waiting.message};
    if (cc_claim_reason_is_error(variables.reason) && !cc_cocoonset_is_suspended(set))
        return (struct failure){variables.reason, "runs without its variables, and is not Ready until they arrive",
                                variables.message};
    return (struct failure){0};
}

/* The operator or the node tries again, but nothing is lost with a new set, so its client is not kept waiting. */
static struct failure find_at_start(const struct cc_cocoonset *set, const struct cc_cocoonset_status *status) {
    struct cc_condition stalled = find(status, OP_CONDITION_STALLED), keys = find(status, CC_SET_CONDITION_CREDENTIALS);
    struct cc_condition shown = stalled.type ? stalled : find(status, OP_CONDITION_RECONCILING);
    bool is_copy = !cc_text_is_empty(set->from_snapshot);

    for (size_t i = 0; is_copy && i < status->loss_count; i++)
        if (cc_text_equal(status->losses[i].cause, CC_LOSS_VM_STOPPED))
            return (struct failure){CC_LOSS_VM_STOPPED, "has lost its source's memory", status->losses[i].message};
    if (is_copy && cc_text_equal(shown.reason, CC_REASON_DISK_FULL))
        return (struct failure){shown.reason, "cannot start", shown.message};
    if (!is_copy && (stalled.type || op_wait_kind_of(shown.reason) == OP_WAIT_FAILED))
        return (struct failure){CC_CLAIM_GUEST_FAILED, "cannot start", shown.message};
    if (cc_text_equal(find(status, "Ready").status, "True") && cc_credentials_lasting_error(keys.reason) != CC_OK)
        return (struct failure){keys.reason, "runs without its credentials", keys.message};
    return (struct failure){0};
}

/* The condition itself is the record of that. */
static bool is_starting(const struct cc_cocoonset *set, struct cc_wall now) {
    struct cc_condition stored = find(&set->status, CC_CONDITION_FAILED);

    /* A reboot or rollback that has succeeded must not fail for what happened at the first start. */
    if (cc_cocoonset_is_suspended(set) || !cc_text_is_empty(set->reboot_status.id) ||
        cc_text_equal(set->restore_status.phase, CC_RESTORE_COMPLETED))
        return false;
    if (cc_text_equal(stored.reason, CC_LOSS_VM_STOPPED))
        return now.ns - stored.last_transition.ns < LOSS_SHOWN_S * CC_NS_PER_S;
    return cc_text_is_empty(set->status.phase) || cc_text_equal(stored.status, "False") ||
           (stored.type && !find_lasting(set, &set->status).reason);
}

/* Condition Failed (CocoonSet): It is True if a client should stop waiting, and else False until a new set is ready.
 * Its reason is that of `Restored`, `EnvironmentDelivered` or `CredentialsReady`, or `TemplateFailed`, `RegistryOpen`,
 * `GuestFailed`, `DiskFull` or `VMStopped`. */
void op_failure_put_condition(const struct cc_cocoonset *set, struct cc_wall now, struct cc_arena *arena,
                              struct cc_cocoonset_status *status) {
    struct cc_condition condition = {.type = CC_CONDITION_FAILED,
                                     .status = "False",
                                     .reason = "Starting",
                                     .message = "the set is new",
                                     .observed_generation = set->base.meta.generation};
    const char *keys = cc_text_or(find(status, CC_SET_CONDITION_CREDENTIALS).status, "True");
    bool is_usable = cc_text_equal(find(status, "Ready").status, "True") && cc_text_equal(keys, "True");
    bool is_new = is_starting(set, now);
    struct failure failure = find_lasting(set, status);

    if (!failure.reason && is_new)
        failure = find_at_start(set, status);
    if (failure.reason) {
        condition.status = "True";
        condition.reason = failure.reason;
        condition.message =
            cc_arena_printf(arena, "CocoonSet %s %s: %s", set->base.meta.name, failure.what, failure.cause);
    }
    if (failure.reason || (is_new && !is_usable))
        cc_condition_merge(&status->conditions, &status->condition_count, arena, &condition, now);
    else
        cc_condition_remove(&status->conditions, &status->condition_count, arena, CC_CONDITION_FAILED);
}
