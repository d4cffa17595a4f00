#include "cocoonset/requests/reboot_begin.h"

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "cocoonset/pass/pod_writes.h"
#include "meta/outdated_pod.h"
#include "obs/log.h"
#include "plan/edit.h"

static struct op_sizes present_sizes(const struct op_reboot_step *step) {
    struct op_pass *pass = step->pass;
    struct op_view view = op_pass_view(pass);
    const struct cc_pod *pod = step->main ? step->main->pod : NULL;
    struct op_sizes sizes = op_guest_sizes(&view, step->pod_name, pod, &pass->arena);

    return sizes.storage ? sizes : pod ? op_sizes_of_pod(pod, &pass->arena) : op_sizes_of_spec(pass->set);
}

static void forget_decision(struct op_reboot_history *history) {
    history->decided_sizes = history->obstacle = "";
    history->is_unsupported = false;
}

static void open_record(struct op_reboot_step *step, const char *id) {
    step->next = (struct op_reboot){.id = id, .history = step->next.history};
}

/* A check that fails with an error is retried later, and does not block the rest of the reconcile. */
static int check_later(struct op_pass *pass, struct cc_err *err) {
    if (err->code == CC_CANCELED)
        return err->code;
    cc_log_warn("a reboot could not be checked, and is tried again", CC_KV("error", err->msg));
    op_pass_wait_for(pass, OP_EVENT_REBOOTING, "the reboot waits for its node, the registry or the list of Nodes");
    op_pass_recheck_after(pass, OP_REQUEUE_WAIT_MS);
    *err = (struct cc_err){0};
    return 0;
}

/* The write that responds to a user's request removes it. Returns a new reference. */
static json_t *response_patch(const struct op_reboot_step *step) {
    return op_reboot_is_for_edit(&step->next)
               ? json_object()
               : json_pack("{s:{s:{s:n}}}", "metadata", "annotations", CC_KEY_REBOOT_REQUEST);
}

/* A refused request changes nothing about an earlier edit. */
CC_YIELDS static int refuse(struct op_reboot_step *step, struct op_reboot_obstacle why, struct cc_err *err) {
    if (op_reboot_is_for_edit(&step->next))
        op_reboot_decline_sizes(step, why);
    return op_reboot_store(step, OP_REBOOT_REFUSED, why, response_patch(step), err);
}

/* Admission may still refuse the write of the new sizes to the set. */
CC_YIELDS static int accept(struct op_reboot_step *step, struct op_sizes wanted, struct cc_err *err) {
    struct op_pass *pass = step->pass;
    struct op_reboot opened = step->next;
    json_t *agent = op_sizes_patch(op_sizes_of_spec(pass->set), wanted), *patch = response_patch(step);

    step->next.has_resized = agent != NULL;
    step->next.previous = present_sizes(step);
    step->next.known_loss = op_loss_key(pass->set, step->pod_name, &pass->arena);
    forget_decision(&step->next.history);
    if (agent || pass->set->suspend)
        cc_json_set_new(patch, "spec",
                        json_pack("{s:o*, s:o*}", "agent", agent, "suspend", pass->set->suspend ? json_false() : NULL));
    struct op_reboot_obstacle why = {"Syncing",
                                     "the guest is to stop its command, sync its files and boot from its disk"};
    int rc = op_reboot_store(step, OP_REBOOT_SYNCING, why, patch, err);

    if (step->ends || (err->status != 403 && rc != CC_INVALID) || err->uid_mismatch)
        return rc;
    step->next = opened;
    return refuse(step, (struct op_reboot_obstacle){"Forbidden", cc_arena_strdup(&pass->arena, err->msg)}, err);
}

CC_YIELDS static int begin_for_request(struct op_reboot_step *step, const char *text, struct cc_err *err) {
    struct op_pass *pass = step->pass;
    struct op_reboot_request request;
    struct op_reboot_obstacle why = {0};
    struct cc_err malformed = {0};

    if (op_reboot_request_parse(text, &pass->arena, &request, &malformed) != 0)
        why = (struct op_reboot_obstacle){"InvalidRequest", malformed.msg};
    else if (!cc_text_equal(request.uid, pass->set->base.meta.uid) || request.generation != pass->generation)
        why = (struct op_reboot_obstacle){"Outdated", "the request is for another set or generation; make a new one"};
    /* A tool has applied the same annotation again. */
    if (pass->reboot.stage != OP_REBOOT_NONE && cc_text_equal(request.id, pass->reboot.id) && *request.id)
        return 0;
    struct op_sizes wanted = op_sizes_requested(op_sizes_of_spec(pass->set), &request);

    if (!why.reason && op_reboot_find_hold(step))
        why = (struct op_reboot_obstacle){"Suspended", op_reboot_find_hold(step)};
    if (!why.reason && step->main && op_drift_of(pass->set, step->main, NULL) == CC_DRIFT_VM)
        why = (struct op_reboot_obstacle){"NoGuest", "the spec has an edit that needs a new guest"};
    if (!why.reason && op_reboot_check_support(pass, &why, err) != 0)
        return check_later(pass, err);
    if (!why.reason && op_reboot_check_sizes(pass, present_sizes(step), wanted, true, &why, err) != 0)
        return check_later(pass, err);
    open_record(step, request.id);
    return why.reason ? refuse(step, why, err) : accept(step, wanted, err);
}

/* boots: false if a new pod is enough for the sizes. */
CC_YIELDS static int apply_edit(struct op_reboot_step *step, bool boots, struct cc_err *err) {
    struct op_pass *pass = step->pass;
    struct op_sizes wanted = op_sizes_of_spec(pass->set);
    struct op_reboot_obstacle why = {0};

    if (boots && op_reboot_check_support(pass, &why, err) != 0)
        return check_later(pass, err);
    if (!why.reason && op_reboot_check_sizes(pass, present_sizes(step), wanted, boots, &why, err) != 0)
        return check_later(pass, err);
    if (!why.reason && !boots) {
        forget_decision(&step->next.history);
        step->next.history.decided_sizes = op_sizes_encode(wanted, &pass->arena);
        return op_reboot_store_history(step, err);
    }
    open_record(step, cc_arena_printf(&pass->arena, OP_REBOOT_EDIT_PREFIX "%lld", (long long)pass->generation));
    return why.reason ? refuse(step, why, err) : accept(step, wanted, err);
}

/* A download can take any time, and its guest would only be rebooted afterwards. */
CC_YIELDS static int mark_first_boot(struct op_reboot_step *step, bool is_edited, struct cc_err *err) {
    const struct cc_pod *pod = step->main->pod;
    bool is_outdated = is_edited && !cc_pod_may_hold_guest(pod);

    if (is_outdated == cc_flag_is_set(&pod->base.meta.annotations, CC_KEY_OUTDATED))
        return 0;
    return op_pass_annotate_pod(step->pass, step->main, (struct cc_pair){CC_KEY_OUTDATED, is_outdated ? "true" : NULL},
                                false, err);
}

CC_YIELDS static int begin_for_edit(struct op_reboot_step *step, struct cc_err *err) {
    struct op_pass *pass = step->pass;
    struct op_reboot_history *history = &step->next.history;
    struct op_owned_pod absent = {.kind = OP_POD_MAIN};
    struct op_guest main = {step->pod_name, step->vm_name, .owned = step->main ? step->main : &absent};
    struct op_view view = op_pass_view(pass);
    struct op_edit edit = op_edit_decide(&view, &main);

    /* The CocoonHibernations of the whole namespace are listed only if they matter. */
    if (edit.size == OP_SIZE_REBOOT || edit.size == OP_SIZE_WAITS) {
        main.hold = op_pass_hold(pass, step->pod_name);
        edit = op_edit_decide(&view, &main);
    }
    if (step->main && edit.pod != OP_EDIT_REBUILD && mark_first_boot(step, edit.size == OP_SIZE_WAITS, err) != 0)
        return err->code;
    if (edit.size == OP_SIZE_REBOOT || edit.size == OP_SIZE_NEW_POD)
        return op_reboot_find_hold(step) && edit.size == OP_SIZE_REBOOT
                   ? 0
                   : apply_edit(step, edit.size == OP_SIZE_REBOOT, err);
    if (edit.size == OP_SIZE_DECLINE)
        op_reboot_decline_sizes(step, (struct op_reboot_obstacle){"", edit.obstacle});
    else if (edit.size == OP_SIZE_SAME && *history->decided_sizes)
        forget_decision(history); /* if the same sizes return, they are a new edit */
    else
        return 0;
    return op_reboot_store_history(step, err);
}

/* The failover has given the guest's entry its earlier size, so plan/edit.h finds an edit once the guest runs. */
CC_YIELDS static int report_undone(struct op_reboot_step *step, struct cc_err *err) {
    struct op_pass *pass = step->pass;
    const struct cc_guest_status *guest = op_guests_find(&pass->guests, step->pod_name);

    if (!guest || !cc_text_equal(guest->hibernated_reason, OP_HIBERNATED_BEFORE_REBOOT))
        return 0;
    const char *loss = op_loss_key(pass->set, step->pod_name, &pass->arena);

    if (cc_text_equal(step->next.history.undone_by, loss))
        return 0;
    open_record(step, step->next.history.booted_id);
    step->next.history.undone_by = loss;
    step->next.history.undone_sizes = op_sizes_encode(op_sizes_of_spec(pass->set), &pass->arena);
    struct op_reboot_obstacle why = {
        "Undone", "a failover resumes the guest from a state before this reboot; see status.stateLosses"};

    return op_reboot_store(step, OP_REBOOT_FAILED, why, NULL, err);
}

int op_reboot_begin(struct op_reboot_step *step, struct cc_err *err) {
    static const char *const orders[] = {CC_KEY_SYNC_REQUEST, CC_KEY_PREPARE_REQUEST};
    const char *request = op_pass_set_annotation(step->pass, CC_KEY_REBOOT_REQUEST);
    int rc = 0;

    for (size_t i = 0; rc == 0 && step->main && i < CC_ARRAY_LENGTH(orders); i++)
        if (*cc_pod_annotation(step->main->pod, orders[i]))
            rc = op_pass_annotate_pod(step->pass, step->main, (struct cc_pair){orders[i], NULL}, false, err);
    if (rc == 0)
        rc = report_undone(step, err);
    if (rc == 0 && !step->ends)
        rc = begin_for_edit(step, err);
    return rc != 0 || step->ends || !*request ? rc : begin_for_request(step, request, err);
}
