#include "cocoonset/requests/expiry_policy.h"

#include "api/time_limit.h"
#include "base/text.h"
#include "cocoonset/pass/status_writes.h"

static bool is_decided(const struct cc_cocoonset *set) {
    return set->expiry_status.time.ns == set->expiry.time.ns;
}

bool op_expiry_deletes(const struct cc_cocoonset *set) {
    return set->expiry.deletes &&
           (set->expiry.form == CC_TIME_PLAIN || (is_decided(set) && set->expiry_status.deletes));
}

/* A set without a status may come from a backup, and an edit during the upgrade may have been of another field. */
static bool is_new_time(const struct op_pass *pass) {
    const struct cc_cocoonset *set = pass->set;
    if (set->status.observed_generation == 0)
        return pass->pods.count == 0 && pass->record.vms.count == 0;
    return set->status.observed_generation < set->base.meta.generation &&
           (cc_wall_is_set(set->expiry_status.time) || set->expiry.time.ns > cc_now_wall().ns);
}

/* A new fork gets its records only after status.fromSnapshot. */
static bool is_restored(const struct op_pass *pass) {
    return cc_text_is_empty(pass->set->status.phase) && cc_text_is_empty(pass->set->origin_status.phase) &&
           (*pass->written.record || *pass->written.memories);
}

int op_expiry_restart_if_restored(struct op_pass *pass, struct cc_err *err) {
    const struct cc_cocoonset *set = pass->set;
    const struct cc_time_limit limits[] = {
        {set->expiry.time, set->expiry.duration_s},
        {set->fork.deadline, set->fork.duration_s > 0 ? set->fork.duration_s : CC_UNKNOWN_DURATION_S}};
    json_t *fields =
        is_restored(pass) ? cc_time_limits_restart(limits, CC_ARRAY_LENGTH(limits), set->base.meta.creation) : NULL;
    return fields ? op_pass_write_fields(pass, fields, err) : 0;
}

int op_expiry_decide(struct op_pass *pass, struct cc_err *err) {
    char time[CC_RFC3339_BYTES];
    int rc = 0;
    if (!pass->set->expiry.deletes || pass->set->expiry.form == CC_TIME_PLAIN)
        return 0;
    if (!is_decided(pass->set))
        rc = op_pass_write_fields(pass,
                                  json_pack("{s:{s:s,s:s}}", "expiry", "shutdownTime",
                                            cc_rfc3339_nanos(pass->set->expiry.time, time), "shutdownPolicy",
                                            is_new_time(pass) ? "Delete" : "Suspend"),
                                  err);
    if (rc == 0 && !op_expiry_deletes(pass->set))
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_DELETION_WITHHELD,
                      "spec.lifecycle.shutdownTime has a form that 0.2.0 ignored, so the set is suspended at that time "
                      "instead of deleted; delete it yourself, or write a time such as 2030-01-31T18:00:00Z");
    return rc;
}
