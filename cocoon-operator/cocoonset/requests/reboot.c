/* The record's `history` outlasts a reboot. It has the decision about the last edited size, and the pod number of the
 * last boot, by which a failover to an earlier state is recognised. The stage Syncing is skipped if no host has resumed
 * the guest for 30 seconds and none is available that could. If the sync reports a guest that cannot extend its file
 * system (`old`), a reboot with more storage fails.
 *
 * The reboot ends if a stage still fails 3 minutes after its first failure, and at once after `NotBooted`. The operator
 * counts that time in memory, so its restart only makes it wait longer. A suspend, a rollback, a CocoonHibernation or a
 * revert of the edit ends it at once.
 *
 * To end a reboot, the operator stores the reason `GivingUp`, and deletes the pod that has `boot-from`. The guest then
 * resumes from its snapshot with its memory, and its node starts the command again. After an edit the spec is the
 * user's, so the guest's pods get the size in `status.guests`.
 *
 * If a node hibernates the guest without `sync-result`, or runs it without `booted-from`, the reboot fails and the
 * guest has lost nothing. */
#include "cocoonset/requests/reboot.h"

#include "base/json.h"
#include "base/text.h"
#include "cocoonset/act/placement.h"
#include "cocoonset/memory/losses.h"
#include "cocoonset/memory/memory.h"
#include "cocoonset/memory/undo.h"
#include "cocoonset/pass/late_creates.h"
#include "cocoonset/pass/pod_writes.h"
#include "cocoonset/pass/set_writes.h"
#include "cocoonset/requests/reboot_begin.h"
#include "cocoonset/requests/reboot_images.h"
#include "cocoonset/requests/reboot_undo.h"
#include "meta/memory_pressure.h"
#include "meta/platform.h"
#include "meta/pod_reason.h"
#include "plan/edit.h"
#include "pods/live.h"

#define PATIENCE_MS 180000 /* from the first failure of a stage to the end of the reboot */
#define NO_RESUME_MS 30000 /* the same for a guest that no host resumes, which is then booted without a sync */
#define KEEPING_MS 900000  /* for a copy of the save, which may have to be read back whole */
#define KEEPING "Keeping"
#define GIVING_UP "GivingUp"
#define NOT_FROZEN "the guest's writes could not be held from its sync to its save, so its disk may lack the latest"

CC_YIELDS static int advance(struct op_reboot_step *step, enum op_reboot_stage stage, const char *reason,
                             const char *message, struct cc_err *err) {
    return op_reboot_store(step, stage, (struct op_reboot_obstacle){reason, message}, NULL, err);
}

/* The sizes that the request has written to the spec are reverted, unless a pod already has them. Reverting them then
 * would be another edit of a running guest. */
CC_YIELDS static int fail(struct op_reboot_step *step, const char *reason, const char *message, struct cc_err *err) {
    struct op_pass *pass = step->pass;
    struct cc_cocoonset before = op_set_with_sizes(pass->set, step->next.previous, &pass->arena);
    struct op_reboot_obstacle why = {reason, message};
    bool reverts = step->next.has_resized && !(step->main && cc_pod_has_size_drift(&before, NULL, 0, step->main->pod));
    json_t *agent = reverts ? op_sizes_patch(op_sizes_of_spec(pass->set), step->next.previous) : NULL;

    if (!reverts && op_sizes_differ(op_sizes_of_spec(pass->set), step->next.previous))
        op_reboot_decline_sizes(step, why);
    /* The mounts in the spec are the user's, and stay as an edit that is not applied. */
    if (reverts && !cc_text_equal(pass->set->agent.vm.mounts, step->next.previous.mounts)) {
        struct op_sizes reverted = step->next.previous;

        reverted.mounts = pass->set->agent.vm.mounts;
        op_reboot_decline_sizes(step, why);
        step->next.history.decided_sizes = op_sizes_encode(reverted, &pass->arena);
    }
    return op_reboot_store(step, OP_REBOOT_FAILED, why, agent ? json_pack("{s:{s:o}}", "spec", "agent", agent) : NULL,
                           err);
}

/* Whether the guest has lost state since the reboot began. Its disk may then lack writes that it had confirmed. */
static bool has_new_loss(const struct op_reboot_step *step) {
    return *step->next.known_loss &&
           !cc_text_equal(step->next.known_loss, op_loss_key(step->pass->set, step->pod_name, &step->pass->arena));
}

/* --- what ends a reboot ------------------------------------------------------------------------------------------- */

/* Whether the size edit was reverted. Once the boot has begun, the pod has the new sizes, so only the record is
 * compared with the spec. */
static bool is_reverted(const struct op_reboot_step *step) {
    const struct cc_cocoonset *set = step->pass->set;
    json_t *change cc_cleanup(cc_json_decref_p) = op_sizes_patch(step->next.previous, op_sizes_of_spec(set));

    return (!change && cc_text_equal(step->next.previous.mounts, set->agent.vm.mounts)) ||
           (step->main && step->next.stage != OP_REBOOT_BOOTING &&
            !cc_pod_has_size_drift(set, NULL, 0, step->main->pod));
}

static const char *find_interruption(const struct op_reboot_step *step) {
    if (step->main && op_drift_of(step->pass->set, step->main, NULL) == CC_DRIFT_VM)
        return "the spec has another edit, which needs a new guest";
    if (op_reboot_is_for_edit(&step->next) && is_reverted(step))
        return "the edit was reverted";
    return step->pass->set->suspend ? "the set was suspended" : op_reboot_find_hold(step);
}

/* Returns why the present stage is failing, or NULL if it is not. */
static const char *find_failure(const struct op_reboot_step *step) {
    const struct cc_pod *pod = step->main ? step->main->pod : NULL;
    const struct op_set_notes *notes = op_notes_find(&step->pass->controller->notes, step->pass->set);

    if (!pod)
        return notes && notes->has_refused_pod ? "the API server refuses the new pod" : NULL;
    if (cc_pod_is_terminal(pod))
        return cc_text_or(cc_pod_annotation(pod, CC_KEY_LIFECYCLE_MESSAGE), "the pod has failed");
    if (step->next.stage == OP_REBOOT_BOOTING && op_pod_has_vm(pod))
        return "its VM has started, but the guest has not become ready";
    return cc_pod_unschedulable(pod);
}

/* Returns the time since this process first saw a failure in the present stage, or 0 if it has seen none. */
static int64_t stalled_ms(const struct op_reboot_step *step) {
    return op_reboot_stalled_ms(step, find_failure(step) != NULL);
}

static bool has_stalled(const struct op_reboot_step *step, int64_t patience_ms) {
    return stalled_ms(step) >= patience_ms && find_failure(step);
}

/* --- up to the snapshot ------------------------------------------------------------------------------------------- */

static bool has_sync_result(const struct op_reboot_step *step, const char *result) {
    return step->main && cc_text_equal(cc_pod_annotation(step->main->pod, CC_KEY_SYNC_RESULT),
                                       cc_arena_printf(&step->pass->arena, "%s %s", step->next.id, result));
}

static bool cannot_resume(const struct op_reboot_step *step) {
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
CC_YIELDS static int stop_unsynced(struct op_reboot_step *step, const char *why, struct cc_err *err) {
    struct cc_arena *arena = &step->pass->arena;

    step->next.is_synced = false;
    if (cc_pod_is_paused_for_memory(step->main->pod))
        return fail(step, "NotSynced", "its host has paused the guest for lack of memory", err);
    if (op_reboot_is_for_edit(&step->next))
        return fail(step, "NotSynced", cc_arena_printf(arena, "%s, so its files could not be synced", why), err);
    return advance(step, OP_REBOOT_STOPPING, "Stopping", cc_arena_printf(arena, "%s; it is being stopped", why), err);
}

/* Whatever can be done while the guest runs comes before the request, which stops its command. */
CC_YIELDS static int request_sync(struct op_reboot_step *step, struct cc_err *err) {
    struct op_reboot_images images;
    bool is_undo_pending;
    int rc = op_reboot_prepare_images(step, &images, err);

    if (rc != 0 || images.are_pending)
        return rc;
    if (images.error)
        return fail(step, "NotPrepared", images.error, err);
    rc = op_reboot_take_undo(step, &is_undo_pending, err);
    if (rc != 0 || is_undo_pending)
        return rc;
    return op_pass_annotate_pod(step->pass, step->main, (struct cc_pair){CC_KEY_SYNC_REQUEST, step->next.id}, false,
                                err);
}

CC_YIELDS static int await_sync(struct op_reboot_step *step, struct cc_err *err) {
    const struct cc_pod *pod = step->main->pod;
    const char *state = cc_pod_annotation(pod, CC_KEY_LIFECYCLE_STATE);
    bool is_old = has_sync_result(step, CC_SYNC_OLD);

    if (is_old && op_disk_bytes(op_sizes_of_spec(step->pass->set)) > op_disk_bytes(step->next.previous))
        return fail(step, "OldGuest",
                    "the guest was created by release 0.6.0 or earlier, and cannot extend its file system; keep its "
                    "storage, or copy its files to a new guest",
                    err);
    if (op_obstacle_to_mounts(step->pass->set, pod))
        return fail(step, OP_REBOOT_UNSUPPORTED, op_obstacle_to_mounts(step->pass->set, pod), err);
    if (is_old && op_reboot_is_for_edit(&step->next))
        return fail(step, "NotSynced", NOT_FROZEN, err);
    step->next.is_synced = is_old || has_sync_result(step, CC_SYNC_DONE);
    if (step->next.is_synced)
        return advance(step, OP_REBOOT_STOPPING, "Stopping", "the guest has synced its files, and is being saved", err);
    if (has_sync_result(step, CC_SYNC_FAILED))
        return stop_unsynced(step, "the guest did not respond, did not stop its command, or has no sync program", err);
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
    return request_sync(step, err);
}

/* *ret_is_free: no pod has the name, and no failover is about to replace the snapshot. Only then is *ret set. */
CC_YIELDS static int find_snapshot(struct op_reboot_step *step, bool *ret_is_free, struct op_choice *ret,
                                   struct cc_err *err) {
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

/* The guest is stopped meanwhile, so it resumes if its save cannot be kept in time. rc is that of op_undo_keep. */
CC_YIELDS static int await_copy(struct op_reboot_step *step, int rc, struct cc_err *err) {
    if (rc == CC_CANCELED)
        return rc;
    if (!cc_text_equal(step->next.reason, KEEPING))
        return advance(step, OP_REBOOT_STOPPING, KEEPING, "the guest is saved, and that save is being kept", err);
    if (op_reboot_stalled_ms(step, true) < (rc != 0 ? PATIENCE_MS : KEEPING_MS))
        return rc;
    return fail(step, "NotKept",
                cc_arena_printf(&step->pass->arena, "the guest resumes, because its save could not be kept: %s",
                                rc != 0 ? err->msg : "its CocoonSnapshot did not become ready within 15 minutes"),
                err);
}

CC_YIELDS static int order_boot(struct op_reboot_step *step, struct cc_err *err) {
    struct op_pass *pass = step->pass;
    struct op_choice choice;
    const char *kept = "";
    bool is_free;
    int rc = find_snapshot(step, &is_free, &choice, err);

    cc_strlist_add(&pass->postponed_pods, &pass->arena, step->pod_name);
    if (!is_free)
        return rc;
    if (choice.source != OP_SOURCE_TAG)
        return fail(step, "NoGuest", "the guest's snapshot is gone, or of another image", err);
    const struct cc_guest_status *guest = op_guests_find(&pass->guests, step->pod_name);
    bool is_last_save = (!guest || op_guest_is_saved(guest)) && !*choice.stored->copied_from && !has_new_loss(step);

    /* The memory of an older state is all that is left of the guest, so it is resumed. */
    if (step->next.is_synced && !is_last_save)
        return fail(step, "Interrupted", "the guest was lost before it was saved; see status.stateLosses", err);
    step->next.is_synced &= cc_text_equal(choice.stored->synced_for, step->next.id);
    if (!step->next.is_synced && op_reboot_is_for_edit(&step->next))
        return fail(step, "NotSynced", NOT_FROZEN, err);
    /* The memory of a guest that is not synced may have writes that neither its disk nor the undo has. */
    if (!step->next.is_synced || !op_reboot_has_undo(step))
        rc = op_undo_keep(pass, step->pod_name, step->vm_name, choice.stored, &kept, err);
    if (rc != 0 || !kept)
        return await_copy(step, rc, err);
    step->next.snapshot = cc_arena_strdup(&pass->arena, choice.stored->id.digest);
    return advance(step, OP_REBOOT_BOOTING, "Booting", "a new pod boots the guest's disk", err);
}

CC_YIELDS static int stop(struct op_reboot_step *step, struct cc_err *err) {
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

/* Whether the status has a loss that `Rebooted` must not replace, because it says more: one during this reboot, or that
 * of the failover after which this reboot restores the size. */
static bool keeps_loss(const struct op_reboot_step *step) {
    struct op_pass *pass = step->pass;
    const struct op_reboot_history *history = &step->next.history;

    return has_new_loss(step) ||
           (op_reboot_is_for_edit(&step->next) && *history->undone_by &&
            cc_text_equal(history->undone_by, step->next.known_loss) &&
            cc_text_equal(history->undone_sizes, op_sizes_encode(op_sizes_of_spec(pass->set), &pass->arena)));
}

/* From now on the guest has the sizes of the pod that has booted it, which may be gone already. */
static void note_boot(struct op_reboot_step *step) {
    struct op_pass *pass = step->pass;
    struct op_reboot_history *history = &step->next.history;
    struct cc_guest_status *guest = op_guests_find(&pass->guests, step->pod_name);
    struct op_sizes sizes = step->main ? op_sizes_of_pod(step->main->pod, &pass->arena) : op_sizes_of_spec(pass->set);

    if (guest)
        guest->size = op_sizes_encode(sizes, &pass->arena);
    history->booted_id = step->next.id;
    history->booted_pod =
        step->main ? cc_pod_number(step->main->pod) : op_record_get(&pass->memories, step->pod_name).id.epoch.pod;
    if (op_sizes_differ(sizes, step->next.previous)) {
        history->resized_pod = history->booted_pod;
        history->resized_from = op_sizes_encode(step->next.previous, &pass->arena);
    }
}

/* The loss is stored before the record is completed. If this step is repeated, a new loss with the cause
 * Rebooted shows that it has been reported. */
CC_YIELDS static int finish(struct op_reboot_step *step, const char *failure, struct cc_err *err) {
    struct op_pass *pass = step->pass;
    const struct cc_cocoonset_status *history = &pass->set->status;
    const struct cc_loss_status *known = op_loss_find(history->losses, history->loss_count, step->pod_name);
    const char *kept;
    bool is_reported = known && has_new_loss(step) && cc_text_equal(known->cause, OP_LOSS_REBOOTED);
    bool has_other_loss = known && !is_reported && keeps_loss(step);

    step->next.is_synced &= is_reported || !has_new_loss(step);
    int rc = op_reboot_renew_undo(step, &kept, err);

    if (rc != 0)
        return rc;
    const char *message = cc_arena_printf(
        &pass->arena, "the guest has lost its memory as requested, and %s%s%s",
        step->next.is_synced ? "kept its files" : "booted as after a power cut, so its latest writes may be lost", kept,
        has_other_loss
            ? cc_arena_printf(&pass->arena, ". It has also lost state (%s); see status.stateLosses", known->cause)
            : "");

    if (!is_reported && !has_other_loss)
        op_loss_record(pass, step->pod_name, step->vm_name, OP_LOSS_REBOOTED, "reboot %s: %s", step->next.id, message);
    note_boot(step);
    rc = op_losses_store(pass, err);
    if (rc != 0 || op_pass_is_overtaken(pass))
        return rc;
    return failure ? fail(step, "NotReady", failure, err)
                   : advance(step, OP_REBOOT_COMPLETED, "Rebooted", message, err);
}

static bool is_giving_up(const struct op_reboot_step *step) {
    return cc_text_equal(step->next.reason, GIVING_UP);
}

/* The cause is stored before the pod is deleted, because only the pod shows it. */
CC_YIELDS static int give_up(struct op_reboot_step *step, struct cc_err *err) {
    const char *message = cc_arena_printf(
        &step->pass->arena, "the disk did not boot, so the guest resumes with its memory: %s", find_failure(step));

    return advance(step, OP_REBOOT_BOOTING, GIVING_UP, message, err);
}

/* A node writes to the pod before it keeps a booted guest, so deleting the pod only if it is unchanged loses none. */
CC_YIELDS static int withdraw_pod(struct op_reboot_step *step, struct cc_err *err) {
    const struct cc_pod *pod = step->main->pod;
    bool is_at_rest = !*pod->node_name || op_pod_reports_hibernated(pod) || op_pod_boot_is_pending(pod) ||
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

CC_YIELDS static int follow_boot(struct op_reboot_step *step, struct cc_err *err) {
    const struct cc_pod *pod = step->main->pod;
    const char *digest = step->next.snapshot;
    struct cc_memory_id saved = cc_memory_id_parse(cc_pod_annotation(pod, CC_KEY_SNAPSHOT));
    bool has_run = op_pod_may_have_run(pod) || (*saved.digest && !cc_text_equal(saved.digest, digest));
    bool is_ordered = cc_text_equal(cc_pod_annotation(pod, CC_KEY_BOOT_FROM), digest);

    if (has_run && cc_text_equal(cc_pod_annotation(pod, CC_KEY_BOOTED_FROM), digest)) {
        /* The node publishes the VM before its guest is ready. */
        bool is_ready = cc_text_equal(cc_pod_annotation(pod, CC_KEY_LIFECYCLE_STATE), CC_STATE_READY);

        if ((is_ready && op_pod_is_awake(pod)) || cc_pod_is_hibernating(pod))
            return finish(step, NULL, err);
        return has_stalled(step, PATIENCE_MS) ? finish(step, find_failure(step), err) : 0;
    }
    if (is_ordered && !has_run && (find_interruption(step) || is_giving_up(step)))
        return withdraw_pod(step, err);
    if (is_ordered && !has_run)
        return cc_pod_reason(pod) == CC_POD_REASON_NOT_BOOTED || has_stalled(step, PATIENCE_MS) ? give_up(step, err)
                                                                                                : 0;
    /* The cache may still show the previous pod. */
    bool is_present;
    int rc = op_pass_read_pod(step->pass, step->main, &is_present, err);

    step->ends = true;
    if (rc != 0 || !is_present || cc_object_is_deleting(&step->main->pod->base.meta))
        return rc;
    return fail(step, "NotBooted", "the new pod has resumed the guest instead, with its memory and its old size", err);
}

/* A create that arrives late would boot the guest, so the reboot fails only once that is ruled out. */
CC_YIELDS static int await_pod(struct op_reboot_step *step, struct cc_err *err) {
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
    struct cc_guest_status *guest = op_guests_find(&pass->guests, step->pod_name);

    /* The status may have shown the booted VM, whose state is lost. */
    if (guest) {
        guest->size = op_sizes_encode(step->next.previous, &pass->arena);
        rc = op_losses_store(pass, err);
    }
    if (rc != 0 || op_pass_is_overtaken(pass))
        return rc;
    if (interruption || !has_snapshot)
        return fail(step, "Interrupted", cc_text_or(interruption, "the guest's snapshot is gone, or was replaced"),
                    err);
    return fail(step, "NotBooted",
                is_giving_up(step) ? step->next.message
                                   : "no new pod booted within 3 minutes (see the set's events), so the guest resumes",
                err);
}

int op_step_reboot(struct op_pass *pass, bool *ret_ends, struct cc_err *err) {
    struct op_reboot_step step = {pass, pass->reboot, cc_agent_pod_name(op_pass_set_name(pass), 0, &pass->arena),
                                  .main = pass->pods.main};
    int rc = op_reboot_show(pass, err);

    step.vm_name = op_pass_vm_name(pass, step.pod_name);
    if (rc == 0 && !op_pass_is_overtaken(pass)) {
        op_reboot_drop_unfinished_undo(&step);
        if (!op_reboot_is_active(&step.next))
            rc = op_reboot_begin(&step, err);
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
