#include "cocoonset/requests/reboot.h"

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "cocoonset/act/placement.h"
#include "cocoonset/memory/losses.h"
#include "cocoonset/memory/memory.h"
#include "cocoonset/memory/undo.h"
#include "cocoonset/pass/late_creates.h"
#include "cocoonset/pass/pod_writes.h"
#include "cocoonset/pass/set_writes.h"
#include "cocoonset/pass/status_writes.h"
#include "cocoonset/requests/reboot_checks.h"
#include "meta/memory_pressure.h"
#include "meta/platform.h"
#include "meta/pod_reason.h"
#include "meta/size_drift.h"
#include "obs/log.h"
#include "plan/decide.h"
#include "pods/live.h"

#define MESSAGE_BYTES_MAX 1024
#define PATIENCE_MS 180000 /* from the first failure of a stage to the end of the reboot */
#define NO_RESUME_MS 30000 /* the same for a guest that no host resumes, which is then booted without a sync */
#define GIVING_UP "GivingUp"

struct step {
    struct op_pass *pass;
    struct op_reboot next; /* the record, with the changes that are not stored yet */
    const char *pod_name, *vm_name;
    struct op_owned_pod *main; /* NULL = it has no pod */
    bool ends;
};

/* --- the record and the status ------------------------------------------------------------------------------------ */

CC_YIELDS static int write_status(struct op_pass *pass, struct cc_reboot_status wanted, struct cc_err *err) {
    const struct cc_reboot_status *shown = &pass->set->reboot_status;

    if (cc_text_equal(shown->id, wanted.id) && cc_text_equal(shown->phase, wanted.phase) &&
        cc_text_equal(shown->message, wanted.message) && shown->is_synced == wanted.is_synced)
        return 0;
    return op_pass_write_fields(pass,
                                json_pack("{s:{s:s, s:s, s:s, s:s, s:b}}", "reboot", "id", wanted.id, "phase",
                                          wanted.phase, "reason", wanted.reason, "message", wanted.message, "synced",
                                          wanted.is_synced),
                                err);
}

CC_YIELDS static int show(struct op_pass *pass, struct cc_err *err) {
    const struct op_reboot *reboot = &pass->reboot;
    const struct cc_reboot_status *shown = &pass->set->reboot_status;
    const char *phase = op_reboot_is_active(reboot)            ? CC_REBOOT_REBOOTING
                        : reboot->stage == OP_REBOOT_COMPLETED ? CC_REBOOT_COMPLETED
                        : reboot->stage == OP_REBOOT_REFUSED   ? CC_REBOOT_REFUSED
                                                               : CC_REBOOT_FAILED;
    struct cc_reboot_status wanted = {reboot->id, phase, reboot->reason, reboot->message, reboot->is_synced};

    if (reboot->stage == OP_REBOOT_NONE && !cc_text_equal(shown->phase, CC_REBOOT_REBOOTING))
        return 0;
    if (reboot->stage == OP_REBOOT_NONE)
        wanted = (struct cc_reboot_status){shown->id, phase, "Interrupted",
                                           "annotation " CC_KEY_REBOOT " was removed during the reboot", false};
    return write_status(pass, wanted, err);
}

static void announce(struct op_pass *pass, const struct op_reboot *reboot) {
    static const char *const reasons[] = {[OP_REBOOT_SYNCING] = OP_EVENT_REBOOTING,
                                          [OP_REBOOT_COMPLETED] = OP_EVENT_REBOOTED,
                                          [OP_REBOOT_REFUSED] = OP_EVENT_REBOOT_REFUSED,
                                          [OP_REBOOT_FAILED] = OP_EVENT_REBOOT_FAILED};

    if (reasons[reboot->stage])
        op_pass_event(pass, reboot->stage >= OP_REBOOT_REFUSED ? CC_EVENT_WARNING : CC_EVENT_NORMAL,
                      reasons[reboot->stage], "reboot %s: %s", reboot->id, reboot->message);
}

/* One write stores the record, removes the user's request if the record responds to it, and merges take_spec, which may
 * be NULL. */
CC_YIELDS static int store(struct step *step, enum op_reboot_stage stage, struct op_reboot_obstacle why,
                           json_t *take_spec, struct cc_err *err) {
    struct op_pass *pass = step->pass;
    const struct cc_cocoonset *before = pass->set;
    struct op_reboot *next = &step->next;
    char *message cc_cleanup(cc_free_p) = cc_utf8_publishable(why.message, MESSAGE_BYTES_MAX);
    bool is_answer = !op_reboot_is_active(&pass->reboot) && !op_reboot_is_for_edit(next);

    next->stage = stage;
    next->generation = pass->generation;
    next->reason = why.reason;
    next->message = cc_arena_strdup(&pass->arena, message);
    json_t *patch cc_cleanup(cc_json_decref_p) = json_pack(
        "{s:{s:s, s:{s:s}}, s:o*}", "metadata", "resourceVersion", before->base.meta.resource_version, "annotations",
        CC_KEY_REBOOT, op_reboot_encode(next, before->base.meta.uid, &pass->arena), "spec", take_spec);

    if (is_answer)
        cc_json_set_text(cc_json_path(patch, "metadata", "annotations", NULL), CC_KEY_REBOOT_REQUEST, NULL);
    int rc = op_pass_patch_set(pass, NULL, patch, err);

    if (rc == CC_CONFLICT && pass->set == before)
        pass->written.refused_version = before->base.meta.resource_version;
    if (pass->set == before)
        return rc;
    struct op_set_notes *notes = op_notes_find(&pass->controller->notes, pass->set);

    if (notes)
        notes->reboot_stalled = (struct cc_mono){0};
    step->ends = true;
    pass->reboot = *next;
    announce(pass, next);
    op_pass_recheck_after(pass, 0);
    return show(pass, err);
}

CC_YIELDS static int advance(struct step *step, enum op_reboot_stage stage, const char *reason, const char *message,
                             struct cc_err *err) {
    return store(step, stage, (struct op_reboot_obstacle){reason, message}, NULL, err);
}

/* The sizes that the request has written to the spec are reverted, unless a pod already has them. Reverting them then
 * would be another edit of a running guest. */
CC_YIELDS static int fail(struct step *step, const char *reason, const char *message, struct cc_err *err) {
    struct op_pass *pass = step->pass;
    struct cc_cocoonset before = op_set_with_sizes(pass->set, step->next.previous, &pass->arena);
    bool reverts = step->next.has_resized && !(step->main && op_has_size_edit(&before, step->main));
    json_t *agent = reverts ? op_sizes_patch(op_sizes_of_spec(pass->set), step->next.previous) : NULL;
    json_t *spec = agent ? json_pack("{s:o}", "agent", agent) : NULL;

    return store(step, OP_REBOOT_FAILED, (struct op_reboot_obstacle){reason, message}, spec, err);
}

/* --- what ends a reboot ------------------------------------------------------------------------------------------- */

/* Returns why the guest must not run, apart from spec.suspend and idleness, or NULL. */
static const char *find_hold(const struct step *step) {
    const struct cc_cocoonset *set = step->pass->set;

    if (cc_cocoonset_is_restoring(set))
        return "the set is being rolled back";
    if (cc_text_equal(set->activity.suspend_reason, CC_SUSPEND_EXPIRED))
        return "spec.lifecycle.shutdownTime has passed";
    return op_pass_hold(step->pass, step->pod_name).hibernates ? "a CocoonHibernation keeps the guest hibernated"
                                                               : NULL;
}

/* Whether the size edit was reverted. Once the boot has begun, the pod has the new sizes, so only the record is
 * compared with the spec. */
static bool is_reverted(const struct step *step) {
    const struct cc_cocoonset *set = step->pass->set;
    json_t *change cc_cleanup(cc_json_decref_p) = op_sizes_patch(step->next.previous, op_sizes_of_spec(set));

    return !change || (step->main && step->next.stage != OP_REBOOT_BOOTING && !op_has_size_edit(set, step->main));
}

static const char *find_interruption(const struct step *step) {
    if (step->main && cc_main_drift_without_size(step->pass->set, step->main->pod, NULL) == CC_DRIFT_VM)
        return "the spec has another edit, which needs a new guest";
    if (op_reboot_is_for_edit(&step->next) && is_reverted(step))
        return "the edit was reverted";
    return step->pass->set->suspend ? "the set was suspended" : find_hold(step);
}

/* Returns why the present stage is failing, or NULL if it is not. */
static const char *find_failure(const struct step *step) {
    const struct cc_pod *pod = step->main ? step->main->pod : NULL;
    const struct op_set_notes *notes = op_notes_find(&step->pass->controller->notes, step->pass->set);

    if (!pod)
        return notes && notes->has_refused_pod ? "the API server refuses the new pod" : NULL;
    if (cc_pod_is_terminal(pod))
        return cc_text_or(cc_pod_annotation(pod, CC_KEY_LIFECYCLE_MESSAGE), "the pod has failed");
    return cc_pod_unschedulable(pod);
}

/* Returns the time since this process first saw a failure in the present stage, or 0 if it has seen none. */
static int64_t stalled_ms(const struct step *step) {
    bool is_failing = find_failure(step) != NULL;
    struct op_set_notes *notes = op_notes_put(&step->pass->controller->notes, step->pass->set);

    if (notes && is_failing && notes->reboot_stalled.ns == 0)
        notes->reboot_stalled = cc_now_mono();
    return notes && notes->reboot_stalled.ns != 0 ? cc_mono_diff_ms(cc_now_mono(), notes->reboot_stalled) : 0;
}

static bool has_stalled(const struct step *step, int64_t patience_ms) {
    return stalled_ms(step) >= patience_ms && find_failure(step);
}

/* --- up to the snapshot ------------------------------------------------------------------------------------------- */

static bool has_sync_result(const struct step *step, const char *result) {
    return step->main && cc_text_equal(cc_pod_annotation(step->main->pod, CC_KEY_SYNC_RESULT),
                                       cc_arena_printf(&step->pass->arena, "%s %s", step->next.id, result));
}

static bool cannot_resume(const struct step *step) {
    const struct cc_pod *pod = step->main->pod;
    enum cc_pod_reason reason = cc_pod_reason(pod);

    if (op_pod_may_have_run(pod) || !cc_pod_may_hold_guest(pod))
        return false;
    if (reason == CC_POD_REASON_ERROR)
        return has_stalled(step, PATIENCE_MS);
    bool is_unwanted =
        reason == CC_POD_REASON_OTHER_PLATFORM || reason == CC_POD_REASON_NOT_LOADED ||
        (cc_pod_unschedulable(pod) && !op_has_candidate_node(step->pass, pod, cc_pod_annotation(pod, CC_KEY_PLATFORM)));

    return is_unwanted && has_stalled(step, NO_RESUME_MS);
}

/* Only a reboot that a user has requested continues without a sync, since the disk may lack the guest's latest
 * writes. */
CC_YIELDS static int stop_unsynced(struct step *step, const char *why, struct cc_err *err) {
    struct cc_arena *arena = &step->pass->arena;

    step->next.is_synced = false;
    if (cc_pod_is_paused_for_memory(step->main->pod))
        return fail(step, "NotSynced", "its host has paused the guest for lack of memory", err);
    if (op_reboot_is_for_edit(&step->next))
        return fail(step, "NotSynced", cc_arena_printf(arena, "%s, so its files could not be synced", why), err);
    return advance(step, OP_REBOOT_STOPPING, "Stopping", cc_arena_printf(arena, "%s; it is being stopped", why), err);
}

CC_YIELDS static int await_sync(struct step *step, struct cc_err *err) {
    const struct cc_pod *pod = step->main->pod;
    const char *state = cc_pod_annotation(pod, CC_KEY_LIFECYCLE_STATE);
    bool is_old = has_sync_result(step, CC_SYNC_OLD);

    if (is_old && op_disk_bytes(op_sizes_of_spec(step->pass->set)) > op_disk_bytes(step->next.previous))
        return fail(step, "OldGuest",
                    "the guest was created by release 0.6.0 or earlier, and cannot extend its file system; keep its "
                    "storage, or copy its files to a new guest",
                    err);
    step->next.is_synced = is_old || has_sync_result(step, CC_SYNC_DONE);
    if (step->next.is_synced)
        return advance(step, OP_REBOOT_STOPPING, "Stopping", "the guest has synced its files, and is being saved", err);
    if (has_sync_result(step, CC_SYNC_FAILED))
        return stop_unsynced(step, "the guest did not respond, or has no sync program", err);
    if (cannot_resume(step))
        return stop_unsynced(step, "no host can resume the guest", err);
    if (cc_text_equal(cc_pod_annotation(pod, CC_KEY_SYNC_REQUEST), step->next.id))
        return !op_pod_reports_hibernated(pod)
                   ? 0
                   : fail(step, "NotSynced", "its node has hibernated the guest without a sync", err);
    /* A hibernate that has begun may be past its sync. */
    if (!op_pod_has_vm(pod) || cc_pod_is_hibernating(pod) || cc_text_equal(state, CC_STATE_HIBERNATING) ||
        cc_text_equal(state, CC_STATE_HIBERNATED))
        return 0;
    return op_pass_annotate_pod(step->pass, step->main, (struct cc_pair){CC_KEY_SYNC_REQUEST, step->next.id}, false,
                                err);
}

/* *ret_is_free: no pod has the name, and no failover is about to replace the snapshot. Only then is *ret set. */
CC_YIELDS static int find_snapshot(struct step *step, bool *ret_is_free, struct op_choice *ret, struct cc_err *err) {
    struct op_pass *pass = step->pass;
    struct op_source_facts facts = {.image = pass->set->agent.image};
    const struct cc_pod *live = NULL;

    *ret_is_free = false;
    if (op_pass_is_pod_terminating(pass, step->pod_name) || cc_strlist_has(&pass->postponed_pods, step->pod_name))
        return 0;
    int rc = op_pass_find_pod(pass, step->pod_name, false, &live, err);

    if (rc == 0 && !live)
        rc = op_memory_choose(pass, step->pod_name, step->vm_name, facts, ret, err);
    *ret_is_free = rc == 0 && !live;
    return rc;
}

CC_YIELDS static int order_boot(struct step *step, struct cc_err *err) {
    struct op_pass *pass = step->pass;
    struct op_choice choice;
    const char *kept = NULL;
    bool is_free;
    int rc = find_snapshot(step, &is_free, &choice, err);

    cc_strlist_add(&pass->postponed_pods, &pass->arena, step->pod_name);
    if (!is_free)
        return rc;
    if (choice.source != OP_SOURCE_TAG)
        return fail(step, "NoGuest", "the guest's snapshot is gone, or of another image", err);
    rc = op_undo_keep(pass, step->pod_name, step->vm_name, choice.stored, &kept, err);
    if (rc != 0 || !kept)
        return rc;
    const struct cc_guest_status *guest = op_guests_find(&pass->guests, step->pod_name);

    /* The guest's pod was deleted while the guest ran, so this snapshot may be older than the sync. */
    if (step->next.is_synced && guest && !guest->hibernated)
        return fail(step, "Interrupted", "the guest's pod was deleted before it was saved", err);
    step->next.snapshot = cc_arena_strdup(&pass->arena, choice.stored->id.digest);
    return advance(step, OP_REBOOT_BOOTING, "Booting", "a new pod boots the guest's disk", err);
}

CC_YIELDS static int stop(struct step *step, struct cc_err *err) {
    const char *interruption = find_interruption(step);
    int rc = 0;

    if (interruption)
        return fail(step, "Interrupted", interruption, err);
    if (step->next.stage == OP_REBOOT_SYNCING && step->main)
        rc = await_sync(step, err);
    else if (step->next.is_synced && has_sync_result(step, CC_SYNC_FAILED))
        return stop_unsynced(step, "the guest did not complete its last sync before the save", err);
    else if (step->next.stage == OP_REBOOT_STOPPING && !step->main)
        return order_boot(step, err);
    if (rc != 0 || step->ends || !has_stalled(step, PATIENCE_MS))
        return rc;
    return fail(step, "NotSaved", find_failure(step), err);
}

/* --- the boot ----------------------------------------------------------------------------------------------------- */

/* The loss is stored before the record is completed. If this step is repeated, the stored message shows that the loss
 * has been reported. */
CC_YIELDS static int finish(struct step *step, const char *failure, struct cc_err *err) {
    struct op_pass *pass = step->pass;
    const struct cc_cocoonset_status *history = &pass->set->status;
    const struct cc_loss_status *known = op_loss_find(history->losses, history->loss_count, step->pod_name);
    const char *kept, *files = step->next.is_synced ? "kept its files"
                                                    : "booted as after a power cut, so its latest writes may be lost";
    int rc = op_undo_renew(pass, step->pod_name, step->next.snapshot, &kept, err);
    const char *message =
        cc_arena_printf(&pass->arena, "the guest has lost its memory as requested, and %s%s", files, kept);
    const char *loss = cc_arena_printf(&pass->arena, "reboot %s: %s", step->next.id, message);

    if (rc == 0 && !(known && cc_text_equal(known->message, loss))) {
        op_loss_record(pass, step->pod_name, step->vm_name, OP_LOSS_REBOOTED, "%s", loss);
        rc = op_losses_store(pass, err);
    }
    if (rc != 0 || op_pass_is_overtaken(pass))
        return rc;
    return failure ? fail(step, "NotReady", failure, err)
                   : advance(step, OP_REBOOT_COMPLETED, "Rebooted", message, err);
}

static bool is_giving_up(const struct step *step) {
    return cc_text_equal(step->next.reason, GIVING_UP);
}

/* The cause is stored before the pod is deleted, because only the pod shows it. */
CC_YIELDS static int give_up(struct step *step, struct cc_err *err) {
    const char *message = cc_arena_printf(
        &step->pass->arena, "the disk did not boot, so the guest resumes as it was: %s", find_failure(step));

    return advance(step, OP_REBOOT_BOOTING, GIVING_UP, message, err);
}

/* A node writes to the pod before each attempt to boot, so deleting the pod only if it is unchanged interrupts no
 * boot. */
CC_YIELDS static int withdraw_pod(struct step *step, struct cc_err *err) {
    const struct cc_pod *pod = step->main->pod;
    bool is_at_rest = !*pod->node_name || op_pod_reports_hibernated(pod) ||
                      (cc_pod_is_terminal(pod) && cc_pod_reason(pod) != CC_POD_REASON_VM_UNKNOWN);
    bool has_tag;

    if (!is_at_rest)
        return 0;
    /* Like any pod of a hibernated guest, this one is kept while the registry does not respond. */
    int rc = op_memory_has_tag(step->pass, step->pod_name, step->vm_name, &has_tag, err);

    step->ends = true;
    if (rc == 0)
        rc = op_pass_confirm_set(step->pass, err);
    if (rc == 0)
        rc = op_pass_store_guest(step->pass, step->main, OP_VM_ON_POD_GONE, err);
    return rc != 0 ? rc : op_pass_delete_pod(step->pass, pod, true, err);
}

CC_YIELDS static int follow_boot(struct step *step, struct cc_err *err) {
    const struct cc_pod *pod = step->main->pod;
    const char *digest = step->next.snapshot;
    struct cc_memory_id saved = cc_memory_id_parse(cc_pod_annotation(pod, CC_KEY_SNAPSHOT));
    bool has_run = op_pod_may_have_run(pod) || (*saved.digest && !cc_text_equal(saved.digest, digest));
    bool is_ordered = cc_text_equal(cc_pod_annotation(pod, CC_KEY_BOOT_FROM), digest);

    if (has_run && cc_text_equal(cc_pod_annotation(pod, CC_KEY_BOOTED_FROM), digest)) {
        if (op_pod_is_awake(pod) || cc_pod_is_hibernating(pod))
            return finish(step, NULL, err);
        return has_stalled(step, PATIENCE_MS) ? finish(step, find_failure(step), err) : 0;
    }
    if (is_ordered && !has_run && (find_interruption(step) || is_giving_up(step)))
        return withdraw_pod(step, err);
    if (is_ordered && !has_run)
        return has_stalled(step, PATIENCE_MS) ? give_up(step, err) : 0;
    /* The cache may still show the previous pod. */
    bool is_present;
    int rc = op_pass_read_pod(step->pass, step->main, &is_present, err);

    step->ends = true;
    if (rc != 0 || !is_present || cc_object_is_deleting(&step->main->pod->base.meta))
        return rc;
    return fail(step, "NotBooted", "the new pod has resumed the guest instead, with its memory and its old size", err);
}

/* A create that arrives late would boot the guest, so the reboot fails only once that is ruled out. */
CC_YIELDS static int await_pod(struct step *step, struct cc_err *err) {
    struct op_pass *pass = step->pass;
    const char *interruption = find_interruption(step);
    struct op_choice choice;
    bool is_free;
    int rc = find_snapshot(step, &is_free, &choice, err);
    bool is_stored = is_free && choice.source == OP_SOURCE_TAG;
    bool has_snapshot = is_stored && cc_text_equal(choice.stored->id.digest, step->next.snapshot);

    /* Another snapshot means that the pod has booted, and was evicted before a reconcile saw it. A copy does not count,
     * because a rollback or a failover has written it. */
    if (is_stored && !has_snapshot && !*choice.stored->copied_from)
        return finish(step, NULL, err);
    if (has_snapshot && !interruption && !is_giving_up(step) && stalled_ms(step) < PATIENCE_MS)
        return op_pass_confirm_set(pass, err);
    cc_strlist_add(&pass->postponed_pods, &pass->arena, step->pod_name);
    if (!is_free || op_is_in_takeover(pass) || op_late_create_is_pending(pass, step->pod_name, step->vm_name))
        return rc;
    if (interruption || !has_snapshot)
        return fail(step, "Interrupted", cc_text_or(interruption, "the guest's snapshot is gone, or was replaced"),
                    err);
    return fail(step, "NotBooted",
                is_giving_up(step)
                    ? step->next.message
                    : "no new pod booted within 3 minutes (see the set's events), so the guest resumes as it was",
                err);
}

/* --- the beginning ------------------------------------------------------------------------------------------------ */

static struct op_sizes present_sizes(const struct step *step) {
    return step->main ? op_sizes_of_pod(step->main->pod, &step->pass->arena) : op_sizes_of_spec(step->pass->set);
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

/* `why` has the result of the earlier checks. Admission may still refuse the write of the new sizes to the set. */
CC_YIELDS static int accept_or_refuse(struct step *step, struct op_sizes wanted, struct op_reboot_obstacle why,
                                      struct cc_err *err) {
    struct op_pass *pass = step->pass;

    if (!why.reason && op_reboot_check_sizes(pass, present_sizes(step), wanted, &why, err) != 0)
        return check_later(pass, err);
    if (!why.reason && step->main && op_reboot_is_for_edit(&step->next) &&
        op_edit_keeps_size(pass->set, step->main->pod))
        return 0;
    if (!why.reason) {
        json_t *agent = op_sizes_patch(op_sizes_of_spec(pass->set), wanted);

        step->next.has_resized = agent != NULL;
        step->next.previous = present_sizes(step);
        json_t *spec = agent || pass->set->suspend ? json_pack("{s:o*, s:o*}", "agent", agent, "suspend",
                                                               pass->set->suspend ? json_false() : NULL)
                                                   : NULL;

        why = (struct op_reboot_obstacle){"Syncing", "the guest is to sync its files, and then boots from its disk"};
        int rc = store(step, OP_REBOOT_SYNCING, why, spec, err);
        if (step->ends || (err->status != 403 && rc != CC_INVALID) || err->uid_mismatch)
            return rc;
        why = (struct op_reboot_obstacle){"Forbidden", cc_arena_strdup(&pass->arena, err->msg)};
    }
    step->next.previous = op_reboot_is_for_edit(&step->next) ? present_sizes(step) : (struct op_sizes){0};
    return store(step, OP_REBOOT_REFUSED, why, NULL, err);
}

CC_YIELDS static int begin_for_request(struct step *step, const char *text, struct cc_err *err) {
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
    if (!why.reason && find_hold(step))
        why = (struct op_reboot_obstacle){"Suspended", find_hold(step)};
    if (!why.reason && step->main && cc_main_drift_without_size(pass->set, step->main->pod, NULL) == CC_DRIFT_VM)
        why = (struct op_reboot_obstacle){"NoGuest", "the spec has an edit that needs a new guest"};
    if (!why.reason && op_reboot_check_support(pass, &why, err) != 0)
        return check_later(pass, err);
    step->next = (struct op_reboot){.id = request.id};
    return accept_or_refuse(step, op_sizes_requested(op_sizes_of_spec(pass->set), &request), why, err);
}

/* Whether the status has reported that the guest keeps its old size. A later edit of another field must then not
 * rebuild the guest for its size. */
static bool was_edit_held_back(const struct step *step) {
    const struct op_reboot *last = &step->pass->reboot;

    if (last->stage < OP_REBOOT_REFUSED || !last->previous.storage || last->has_resized)
        return false;
    json_t *change cc_cleanup(cc_json_decref_p) = op_sizes_patch(last->previous, present_sizes(step));

    return !change;
}

/* Begins a reboot for an edit of the size. The guest is rebuilt instead only if this finds that the set cannot reboot,
 * and sets pass->rebuilds_for_size. */
CC_YIELDS static int begin_for_edit(struct step *step, struct cc_err *err) {
    struct op_pass *pass = step->pass;
    struct op_reboot_obstacle why;

    if (!step->main || pass->was_suspended || !op_has_size_edit(pass->set, step->main) ||
        op_reboot_holds_size(&pass->reboot, pass->set))
        return 0;
    bool may_rebuild = !was_edit_held_back(step);

    pass->rebuilds_for_size = may_rebuild && !cc_text_equal_fold(pass->set->agent.mode, "run");
    if (pass->rebuilds_for_size || !op_pod_keeps_guest_for_reboot(step->main->pod))
        return 0;
    if (op_reboot_check_support(pass, &why, err) != 0)
        return check_later(pass, err);
    pass->rebuilds_for_size = may_rebuild && cc_text_equal(why.reason, OP_REBOOT_UNSUPPORTED);
    if (pass->rebuilds_for_size || op_reboot_blocks_edit(&pass->reboot, pass->set) ||
        cc_pod_is_hibernating(step->main->pod) || !op_pod_has_vm(step->main->pod) || find_hold(step))
        return 0;
    step->next = (struct op_reboot){
        .id = cc_arena_printf(&pass->arena, OP_REBOOT_EDIT_PREFIX "%lld", (long long)pass->generation)};
    return accept_or_refuse(step, op_sizes_of_spec(pass->set), why, err);
}

CC_YIELDS static int begin(struct step *step, struct cc_err *err) {
    const char *request = op_pass_set_annotation(step->pass, CC_KEY_REBOOT_REQUEST);
    int rc = 0;

    if (step->main && *cc_pod_annotation(step->main->pod, CC_KEY_SYNC_REQUEST))
        rc = op_pass_annotate_pod(step->pass, step->main, (struct cc_pair){CC_KEY_SYNC_REQUEST, NULL}, false, err);
    if (rc == 0)
        rc = begin_for_edit(step, err);
    return rc != 0 || step->ends || !*request ? rc : begin_for_request(step, request, err);
}

int op_step_reboot(struct op_pass *pass, bool *ret_ends, struct cc_err *err) {
    struct step step = {pass, pass->reboot, cc_agent_pod_name(op_pass_set_name(pass), 0, &pass->arena),
                        .main = pass->pods.main};
    int rc = show(pass, err);

    step.vm_name = op_pass_vm_name(pass, step.pod_name);
    if (rc == 0 && !op_pass_is_overtaken(pass)) {
        if (!op_reboot_is_active(&step.next))
            rc = begin(&step, err);
        else if (step.next.stage != OP_REBOOT_BOOTING)
            rc = stop(&step, err);
        else
            rc = step.main ? follow_boot(&step, err) : await_pod(&step, err);
    }
    if (op_reboot_is_active(&pass->reboot)) {
        op_pass_wait_for(pass, OP_EVENT_REBOOTING, "%s", pass->reboot.message);
        op_pass_recheck_after(pass, OP_REQUEUE_WAIT_MS);
    }
    *ret_ends = step.ends || op_pass_is_overtaken(pass);
    return rc == 0 ? 0 : cc_err_wrap(err, "reboot");
}
