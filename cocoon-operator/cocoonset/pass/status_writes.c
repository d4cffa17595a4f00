#include "cocoonset/pass/status_writes.h"

#include "base/json.h"
#include "base/text.h"
#include "cocoonset/pass/egress_confirmation.h"
#include "cocoonset/pass/network_warning.h"
#include "cocoonset/pass/set_writes.h"
#include "guest/saved_states.h"
#include "meta/program.h"
#include "meta/state_loss.h"
#include "meta/vm_spec.h"
#include "obs/log.h"
#include "plan/environment.h"
#include "plan/failure.h"
#include "plan/network.h"
#include "plan/status.h"
#include "pods/failures.h"

static void add_guests(struct op_pass *pass, struct cc_cocoonset_status *status) {
    op_guests_refresh(&pass->guests, pass->set, &pass->pods, &pass->arena);
    status->guests = pass->guests.items;
    status->guest_count = pass->guests.count;
}

void op_pass_drop_former_guests(struct op_pass *pass) {
    for (size_t i = 0; i < pass->postponed_pods.count; i++)
        if (!op_is_managed_slot(pass->set, pass->postponed_pods.items[i]))
            return;
    op_guests_drop_former(&pass->guests, pass->set, &pass->pods);
}

/* A write whose response brings a new spec has taken effect all the same. */
CC_YIELDS static int send_status(struct op_pass *pass, const json_t *patch, struct cc_err *err) {
    const struct cc_cocoonset *before = pass->set;
    int rc = op_pass_patch_set(pass, "status", patch, err);
    pass->written.has_status_failed = pass->set == before;
    return rc == 0 ? 0 : cc_err_wrap(err, "write status");
}

/* The pod whose guest boots fresh by what this write stores, or NULL. A vanished VM has no second loss for that, so it
 * counts when its failover has given up, and has recorded no snapshot. */
static const char *find_fresh_boot(const struct op_pass *pass, const struct cc_cocoonset_status *wanted) {
    const struct op_guests stored = {pass->set->status.guests, pass->set->status.guest_count, 0};

    for (size_t i = pass->new_loss_count; i-- > 0;)
        if (cc_text_equal(pass->new_losses[i].cause, CC_LOSS_POD_REPLACED) ||
            cc_text_equal(pass->new_losses[i].cause, CC_LOSS_SNAPSHOT_GONE))
            return pass->new_losses[i].pod_name;
    for (size_t i = 0; i < wanted->loss_count && stored.count > 0; i++) {
        const struct cc_loss_status *loss = &wanted->losses[i];
        const struct cc_guest_status *before = op_guests_find(&stored, loss->pod_name);
        const struct cc_guest_status *after = op_guests_find(&pass->guests, loss->pod_name);

        if (before && after && cc_state_loss_is_vm_gone(loss->cause, loss->message, after->vm_id) &&
            op_guest_may_resume_any_state(before) && cc_text_equal(after->snapshot, OP_SNAPSHOT_GIVEN_UP) &&
            !*op_record_get(&pass->memories, loss->pod_name).id.digest)
            return loss->pod_name;
    }
    return NULL;
}

/* Changes the reason from Restored to StateLost in the patch that stores the loss. The phase stays Completed, so the
 * fork or rollback is not repeated. */
static void note_fresh_boot(struct op_pass *pass, const char *pod_name, const char *field,
                            const struct cc_restore_status *stored, json_t *patch) {
    if (pod_name && cc_text_equal(stored->phase, CC_RESTORE_COMPLETED)) {
        const char *message = cc_arena_printf(
            &pass->arena, "pod %s has booted fresh since CocoonSnapshot %s was restored; see status.stateLosses",
            pod_name, stored->request.snapshot_name);
        cc_json_set_new(json_object_get(patch, "status"), field,
                        json_pack("{s:s, s:s}", "reason", CC_RESTORE_REASON_STATE_LOST, "message", message));
    }
}

int op_pass_write_history(struct op_pass *pass, struct cc_loss_status *losses, size_t count, struct cc_err *err) {
    struct cc_cocoonset_status wanted = pass->set->status;
    add_guests(pass, &wanted);
    wanted.losses = losses;
    wanted.loss_count = count;
    json_t *patch cc_cleanup(cc_json_decref_p) = cc_cocoonset_status_patch(&pass->set->status, &wanted);
    if (!patch)
        return 0;
    const char *fresh = find_fresh_boot(pass, &wanted);
    note_fresh_boot(pass, fresh, "fromSnapshot", &pass->set->origin_status, patch);
    note_fresh_boot(pass, fresh, "restore", &pass->set->restore_status, patch);
    cc_json_set_new(patch, "metadata", json_pack("{s:s}", "resourceVersion", pass->set->base.meta.resource_version));
    int rc = send_status(pass, patch, err);
    return pass->written.has_status_failed ? rc : 0;
}

static bool has_new_guest(const struct cc_cocoonset_status *stored, const struct cc_cocoonset_status *wanted) {
    const struct op_guests known = {stored->guests, stored->guest_count, 0};
    for (size_t i = 0; i < wanted->guest_count; i++)
        if (known.count == 0 || !op_guests_find(&known, wanted->guests[i].pod_name))
            return true;
    return false;
}

int op_pass_write_status(struct op_pass *pass, const char *phase, struct cc_err *err) {
    const struct cc_cocoonset_status *present = &pass->set->status;
    struct cc_cocoonset_status wanted;
    /* The spec was edited under this pass: what it found out belongs to the old one. The edit brings the next pass. */
    if (op_pass_is_overtaken(pass))
        return 0;
    op_status_compute(pass->set, &pass->pods, phase, cc_now_wall(), &pass->arena, &wanted);
    op_put_egress_confirmation(pass, &wanted);
    pass->written.phase = wanted.phase;
    if (pass->failure)
        op_status_explain(&wanted, OP_EVENT_RECONCILE_FAILED, pass->failure, true, &pass->arena);
    else if (pass->refusal)
        op_status_explain(&wanted, OP_REASON_REGISTRY_REQUIRED, pass->refusal, false, &pass->arena);
    else if (pass->wait_reason)
        op_status_explain(&wanted, pass->wait_reason, pass->wait_message, true, &pass->arena);
    op_failure_put_condition(pass->set, cc_now_wall(), &pass->arena, &wanted);
    if (cc_cocoonset_status_equal(present, &wanted))
        return 0;
    /* The guests cost no write of their own: a VM that comes or goes changes the list of agents or toolboxes too. */
    if (pass->guests.items) {
        op_pass_drop_former_guests(pass);
        add_guests(pass, &wanted);
    }
    json_t *patch cc_cleanup(cc_json_decref_p) = cc_cocoonset_status_patch(present, &wanted);
    if (!patch)
        return 0;
    /* A status that this cache lacks may list an earlier guest of that pod, and a spec that it lacks may ask again for
     * a guest that is dropped. Either loss would go unreported. */
    if (has_new_guest(present, &wanted) || wanted.guest_count < present->guest_count)
        cc_json_set_new(patch, "metadata",
                        json_pack("{s:s}", "resourceVersion", pass->set->base.meta.resource_version));
    const char *before = present->phase;
    const char *undelivered = op_environment_warning(present, &wanted);
    const struct cc_condition *network = op_network_changed_condition(present, &wanted);
    int rc = send_status(pass, patch, err);
    if (rc == 0 && network)
        op_warn_of_network(pass, network);
    if (rc == 0 && undelivered)
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_ENVIRONMENT_NOT_DELIVERED, "%s", undelivered);
    if (rc == 0 && !cc_text_equal(before, wanted.phase))
        cc_log_info("phase changed", CC_KV("from", before), CC_KV("to", wanted.phase));
    return rc;
}

int op_pass_write_fields(struct op_pass *pass, json_t *take_fields, struct cc_err *err) {
    const struct cc_cocoonset *before = pass->set;
    json_t *patch cc_cleanup(cc_json_decref_p) = json_pack("{s:{s:s}, s:o}", "metadata", "resourceVersion",
                                                           before->base.meta.resource_version, "status", take_fields);
    int rc = op_pass_patch_set(pass, "status", patch, err);
    if (rc == 0 || pass->set != before)
        return 0;
    if (rc == CC_CONFLICT)
        pass->written.refused_version = before->base.meta.resource_version;
    return cc_err_wrap(err, "write status");
}

const char *op_standing_phase(const struct op_pass *pass) {
    const struct cc_pod *main = pass->pods.main ? pass->pods.main->pod : NULL;
    bool in_transition = op_pass_phase_is(pass, OP_PHASE_SUSPENDED) || op_pass_phase_is(pass, OP_PHASE_SUSPENDING) ||
                         op_pass_phase_is(pass, OP_PHASE_WAKING) || op_pass_phase_is(pass, OP_PHASE_MIGRATING);
    if (in_transition && (!pass->is_past_wake || (main && cc_pod_is_hibernating(main))))
        return pass->set->status.phase;
    if (main && cc_pod_is_terminal(main))
        return OP_PHASE_FAILED;
    return main && cc_pod_guest_is_ready(main) ? NULL : OP_PHASE_PENDING;
}
