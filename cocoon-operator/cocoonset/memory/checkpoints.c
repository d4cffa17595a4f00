#include "cocoonset/memory/checkpoints.h"

#include "base/text.h"
#include "cocoonset/memory/keep_latest.h"
#include "cocoonset/memory/memory.h"
#include "cocoonset/memory/undo.h"
#include "cocoonset/pass/node_state.h"
#include "cocoonset/pass/pod_writes.h"
#include "cocoonset/pass/set_writes.h"
#include "cocoonset/pass/snapshots.h"
#include "cocoonset/pass/status_writes.h"
#include "guest/reclaim.h"
#include "meta/pod_metadata.h"
#include "meta/program.h"
#include "meta/state_loss.h"
#include "meta/vm_spec.h"
#include "pods/live.h"
#include "store/copies.h"
#include "store/tags.h"
#include "meta/reboot.h"

/* Event CheckpointFailed (Warning, CocoonSet): The CocoonSnapshot of a checkpoint could not be created or deleted. It
 * is retried. */
#define EVENT_FAILED "CheckpointFailed"
#define FIRST_RETRY_S 60    /* for a VM that has no checkpoint yet */
#define OVERDUE_MARGIN_S 60 /* beyond two intervals, for the push */

static const struct cc_cocoonsnapshot *snapshot_at(const struct op_pass *pass, size_t index) {
    return cc_cocoonsnapshot_of(pass->snapshots.items[index]);
}

struct history {
    const struct cc_cocoonsnapshot *last, *last_ready; /* NULL = none */
    int64_t last_number, last_ready_number;
};

static struct history history_of(const struct op_pass *pass, const char *pod_name) {
    struct history history = {0};
    for (size_t i = 0; i < pass->snapshots.count; i++) {
        int64_t number = op_checkpoint_number(snapshot_at(pass, i), pod_name);
        if (number > history.last_number) {
            history.last = snapshot_at(pass, i);
            history.last_number = number;
        }
        if (number > history.last_ready_number && cc_cocoonsnapshot_is_ready(snapshot_at(pass, i))) {
            history.last_ready = snapshot_at(pass, i);
            history.last_ready_number = number;
        }
    }
    return history;
}

static bool is_of_vm(const struct cc_cocoonsnapshot *checkpoint, const struct cc_pod *pod) {
    return checkpoint && cc_text_equal(checkpoint->planned[0].pod_uid, pod->base.meta.uid) &&
           cc_text_equal(checkpoint->planned[0].vm_id, cc_pod_annotation(pod, CC_KEY_VM_ID));
}

bool op_lacks_first_checkpoint(const struct op_pass *pass, const struct cc_pod *pod) {
    return pass->set->checkpoints.interval_s > 0 && op_pass_registry(pass) &&
           op_is_managed_slot(pass->set, pod->base.meta.name) &&
           cc_os_can_hibernate(cc_pod_annotation(pod, CC_KEY_OS)) &&
           !is_of_vm(history_of(pass, pod->base.meta.name).last_ready, pod);
}

/* --- creating ----------------------------------------------------------------------------------------------------- */

/* Each VM has its own second within the interval, which spreads the work of a node. */
static int64_t due_s(const struct cc_cocoonsnapshot *last, int64_t interval_s) {
    uint64_t hash = cc_text_hash(last->planned[0].vm_name, 0);
    int64_t began_s = last->planned[0].time.ns / CC_NS_PER_S, now_s = cc_now_wall().ns / CC_NS_PER_S;
    if (began_s < 0 || began_s > now_s + interval_s)
        return now_s; /* the clock has been set back */
    return began_s + interval_s - (began_s + (int64_t)(hash % (uint64_t)interval_s)) % interval_s;
}

/* A cache that lacks the last checkpoint gives the same name again, and so no second one. */
static const char *free_name(struct op_pass *pass, const char *pod_name, int64_t last_number) {
    for (int64_t number = last_number + 1;; number++) {
        const char *name = cc_arena_printf(&pass->arena, "%s" OP_CHECKPOINT_INFIX "%lld", pod_name, (long long)number);
        const struct cc_cocoonsnapshot *taken cc_cleanup(op_snapshot_unref_p) = op_snapshots_get(pass, name);
        if (!taken || op_checkpoint_number(taken, pod_name) > 0)
            return name;
    }
}

/* Only a guest that the stored status lists is found again when its pod has gone. NULL = it is not listed. */
static const struct cc_guest_status *listed_guest(struct op_pass *pass, const struct cc_pod *pod) {
    const struct cc_cocoonset_status *stored = &pass->set->status;
    for (size_t i = 0; i < stored->guest_count; i++)
        if (op_guest_is_in(&stored->guests[i], pod))
            return &stored->guests[i];
    return NULL;
}

CC_YIELDS static int create(struct op_pass *pass, const struct cc_pod *pod, const struct history *history,
                            struct cc_err *err) {
    struct op_source_facts facts = {.recorded = cc_pod_memory(pod)};
    struct op_choice resumed;
    struct cc_snapshot_owner user = op_pass_owner(pass);
    struct cc_snapshot_member member = op_member_of_pod(pod);
    struct op_snapshot_plan plan = {.kind = CC_KIND_CHECKPOINT, .members = &member, .count = 1};
    struct op_node_state node;
    int rc = op_node_read(pass, pod->node_name, &node, err);
    if (rc == 0)
        rc = op_look_up_source(op_pass_registry(pass), &user, member.vm_name, &facts, &pass->arena, &resumed, err);
    if (rc != 0)
        return rc;
    plan.node_epoch = node.epoch;
    plan.guest = op_guest_id(listed_guest(pass, pod));
    member.vm_id = cc_pod_annotation(pod, CC_KEY_VM_ID);
    member.time = cc_now_wall();
    bool has_tag = facts.tag->is_present && !facts.tag->refusal;
    bool has_booted_tag = has_tag && cc_text_equal(cc_pod_annotation(pod, CC_KEY_BOOTED_FROM), facts.tag->id.digest);
    if (has_tag && (is_of_vm(history->last, pod) || resumed.source != OP_SOURCE_TAG || has_booted_tag))
        plan.supersedes = facts.tag->id.digest;
    else if (has_tag)
        member.source_digest = facts.tag->id.digest; /* the first checkpoint is the snapshot that it resumed */
    plan.name = free_name(pass, member.pod_name, history->last_number);
    op_pass_recheck_after(pass, pass->set->checkpoints.interval_s * 1000);
    return op_snapshots_create(pass, &plan, err);
}

/* A marked pod needs no periodic copies, and its read-backs are not deferred. */
CC_YIELDS static int mark(struct op_pass *pass, struct op_owned_pod *owned, bool on, struct cc_err *err) {
    return cc_pod_is_checkpointed(owned->pod) == on
               ? 0
               : op_pass_annotate_pod(pass, owned, (struct cc_pair){CC_KEY_CHECKPOINTED, on ? "true" : NULL}, false,
                                      err);
}

/* Numbers order the checkpoints, so one that is free again must not be used after a higher one. The cache is enough
 * once it has agreed with the server, as long as it has a last checkpoint to count on from. Lists pass->snapshots
 * again. */
CC_YIELDS static int is_cache_current(struct op_pass *pass, const char *pod_name, bool *ret, struct cc_err *err) {
    struct history cached = history_of(pass, pod_name);
    struct op_set_notes *notes = op_notes_find(&pass->controller->notes, pass->set);
    *ret = notes && notes->knows_checkpoints && cached.last;
    if (*ret)
        return 0;
    int rc = op_snapshots_list_checkpoints(pass, err);
    int64_t live_number = history_of(pass, pod_name).last_number;
    op_snapshots_list(pass);
    *ret = rc == 0 && live_number == cached.last_number && live_number == history_of(pass, pod_name).last_number;
    notes = *ret && live_number > 0 ? op_notes_put(&pass->controller->notes, pass->set) : NULL;
    if (notes)
        notes->knows_checkpoints = true;
    return rc;
}

CC_YIELDS static int begin_next(struct op_pass *pass, struct op_owned_pod *owned, struct cc_err *err) {
    bool is_current = false;
    int rc = mark(pass, owned, true, err);
    if (rc == 0)
        rc = is_cache_current(pass, owned->pod->base.meta.name, &is_current, err);
    if (rc == 0 && !is_current)
        op_pass_recheck_after(pass, OP_REQUEUE_WAIT_MS);
    if (rc != 0 || !is_current || !op_pod_is_awake(owned->pod))
        return rc;
    struct history history = history_of(pass, owned->pod->base.meta.name);
    return create(pass, owned->pod, &history, err);
}

/* *history may be invalid afterwards. */
CC_YIELDS static int schedule(struct op_pass *pass, struct op_owned_pod *owned, const struct history *history,
                              struct cc_err *err) {
    const struct cc_pod *pod = owned->pod;
    const struct cc_cocoonsnapshot *last = history->last;
    if (!op_pod_is_awake(pod) || cc_cocoonset_is_suspended(pass->set) || (last && !cc_cocoonsnapshot_is_finished(last)))
        return 0;
    if (!listed_guest(pass, pod)) {
        op_pass_recheck_after(pass, OP_REQUEUE_WRITE_MS);
        return 0;
    }
    int64_t interval_s = pass->set->checkpoints.interval_s;
    if (!is_of_vm(history->last_ready, pod) && interval_s > FIRST_RETRY_S)
        interval_s = FIRST_RETRY_S;
    int64_t wait_ms = is_of_vm(last, pod) ? due_s(last, interval_s) * 1000 - cc_now_wall().ns / CC_NS_PER_MS : 0;
    if (wait_ms <= 0)
        return begin_next(pass, owned, err);
    op_pass_recheck_after(pass, wait_ms);
    return 0;
}

/* The controller of a CocoonHibernation leaves the tag of a recorded VM to this one. */
CC_YIELDS static int claim_tag(struct op_pass *pass, const struct cc_pod *pod, struct cc_err *err) {
    bool is_news = op_pass_hold(pass, pod->base.meta.name).hibernates &&
                   op_pass_record(pass, cc_pod_annotation(pod, CC_KEY_VM_NAME), OP_VM_ON_SNAPSHOT);
    return is_news ? op_pass_store(pass, err) : 0;
}

/* In seconds since 1970. */
static int64_t deadline_of(const struct op_pass *pass, const struct cc_pod *pod, const struct history *history) {
    const struct cc_condition *ready = cc_condition_find(pod->conditions, pod->condition_count, "Ready");
    struct cc_wall since = is_of_vm(history->last_ready, pod) ? history->last_ready->status.finished
                           : ready                            ? ready->last_transition
                                                              : pod->base.meta.creation;
    return since.ns / CC_NS_PER_S + 2 * pass->set->checkpoints.interval_s + OVERDUE_MARGIN_S;
}

static void show_deadline(struct op_pass *pass, int64_t deadline_s) {
    const char *labels[] = {op_pass_namespace(pass), op_pass_set_name(pass)};
    if (deadline_s == INT64_MAX)
        cc_metric_remove(pass->controller->metrics.checkpoint_deadline, labels);
    else
        cc_metric_set(pass->controller->metrics.checkpoint_deadline, (double)deadline_s, labels);
}

/* --- deleting ----------------------------------------------------------------------------------------------------- */

/* A late create can give an earlier VM's checkpoint a higher number than those of the present one. */
static size_t count_newer_ready(struct op_pass *pass, const char *pod_name,
                                const struct cc_cocoonsnapshot *checkpoint) {
    const struct op_owned_pod *owned = op_pods_find(&pass->pods, pod_name);
    bool is_present_vm = owned && is_of_vm(checkpoint, owned->pod);
    int64_t number = op_checkpoint_number(checkpoint, pod_name);
    size_t count = 0;
    for (size_t i = 0; i < pass->snapshots.count; i++)
        count += op_checkpoint_number(snapshot_at(pass, i), pod_name) > number &&
                 cc_cocoonsnapshot_is_ready(snapshot_at(pass, i)) &&
                 (!is_present_vm || is_of_vm(snapshot_at(pass, i), owned->pod));
    return count;
}

/* A guest that was booted again in its own pod, after a reboot of its host for example, resumes from no checkpoint. Its
 * user may want the last one from before. */
static bool is_last_before_loss(struct op_pass *pass, const struct cc_cocoonsnapshot *checkpoint,
                                const char *pod_name) {
    const struct cc_cocoonset_status *stored = &pass->set->status;
    const struct cc_loss_status *loss = op_loss_find(stored->losses, stored->loss_count, pod_name);
    if (!loss || !cc_cocoonsnapshot_is_ready(checkpoint) || checkpoint->status.members[0].time.ns > loss->time.ns ||
        !(cc_text_equal(loss->cause, CC_LOSS_VM_STOPPED) || cc_text_equal(loss->cause, CC_LOSS_VM_GONE)))
        return false;
    for (size_t i = 0; i < pass->snapshots.count; i++) {
        const struct cc_cocoonsnapshot *other = snapshot_at(pass, i);
        if (op_checkpoint_number(other, pod_name) > op_checkpoint_number(checkpoint, pod_name) &&
            cc_cocoonsnapshot_is_ready(other) && other->status.members[0].time.ns <= loss->time.ns)
            return false;
    }
    return true;
}

/* spec.snapshotPolicy promises the guest's last state, and this is all there is if its node cannot save it. */
static bool is_last_resort(const struct op_pass *pass, const struct cc_cocoonsnapshot *snapshot) {
    return snapshot->planned_count > 0 && history_of(pass, snapshot->planned[0].pod_name).last_ready == snapshot &&
           cc_should_keep_latest(pass->set, snapshot->planned[0].vm_name);
}

/* The node saves the guest before it lets the pod go. */
CC_YIELDS static int release_last_resort(struct op_pass *pass, const struct cc_cocoonsnapshot *snapshot,
                                         struct cc_err *err) {
    const struct cc_object *pod =
        cc_cache_get(pass->controller->options.pods, op_pass_namespace(pass), snapshot->planned[0].pod_name);
    bool has_pod = pod && op_pod_is_owned(pass->set, cc_pod_of(pod));
    cc_object_unref(pod);
    if (has_pod)
        return 0;
    bool is_kept = false;
    int rc = op_pass_confirm_set(pass, err);
    if (rc == 0)
        rc = op_keep_unsaved_checkpoint(pass, snapshot, &is_kept, err);
    return rc != 0 || is_kept ? rc : op_snapshots_delete(pass, snapshot, err);
}

/* For the newest checkpoint of a slot that has left the spec. Only it shows that the tag of the last resume is
 * outdated, so that tag is discarded first. *ret_stays: the pod is still there, and may write the tag. */
CC_YIELDS static int discard_older_tag(struct op_pass *pass, const struct cc_cocoonsnapshot *checkpoint,
                                       bool *ret_stays, struct cc_err *err) {
    const char *pod_name = checkpoint->planned[0].pod_name, *vm_name = op_pass_vm_name(pass, pod_name);
    struct op_offer offer = {OP_OFFER_CHECKPOINT,
                             .supersedes = cc_strmap_text(&checkpoint->base.meta.annotations, CC_KEY_SUPERSEDES)};
    const struct cc_pod *pod = NULL;
    struct op_choice choice;
    if (!op_reclaim_has(&pass->record, vm_name))
        return 0;
    int rc = op_pass_find_pod(pass, pod_name, true, &pod, err);
    *ret_stays = pod && op_pod_is_owned(pass->set, pod);
    if (rc != 0 || pod)
        return rc;
    rc = op_checkpoint_position(pass, checkpoint, &offer.position, err);
    if (rc == 0)
        rc = op_memory_look_up(pass, pod_name, vm_name, (struct op_source_facts){.offer = offer}, &choice, err);
    if (rc != 0 || choice.source != OP_SOURCE_OFFER || !choice.stored->is_present)
        return rc;
    rc = op_pass_confirm_set(pass, err);
    return rc == 0 && op_pass_record(pass, vm_name, OP_VM_ON_DISCARD) ? op_pass_store(pass, err) : rc;
}

/* The last one that failed stays, because it says when the next is due. */
CC_YIELDS static int prune(struct op_pass *pass, const struct cc_cocoonsnapshot *snapshot, struct cc_err *err) {
    const char *pod_name = snapshot->planned_count > 0 ? snapshot->planned[0].pod_name : "";
    int64_t number = op_checkpoint_number(snapshot, pod_name);
    if (number == 0 || cc_strlist_has(&pass->postponed_pods, pod_name))
        return 0;
    if (!op_is_managed_slot(pass->set, pod_name) && history_of(pass, pod_name).last_ready == snapshot) {
        bool stays = false;
        int rc = discard_older_tag(pass, snapshot, &stays, err);
        if (rc != 0 || stays)
            return rc;
    }
    if (!op_is_managed_slot(pass->set, pod_name) && is_last_resort(pass, snapshot))
        return release_last_resort(pass, snapshot, err);
    if (pass->set->checkpoints.interval_s == 0 || !op_is_managed_slot(pass->set, pod_name)) {
        const struct op_owned_pod *owned = op_pods_find(&pass->pods, pod_name);
        int rc = op_pass_confirm_set(pass, err);
        /* Unless its guest is seen to run, the newest may be all that is left of it. */
        if (rc == 0 && history_of(pass, pod_name).last_ready == snapshot &&
            !(owned && cc_pod_guest_is_ready(owned->pod)))
            return op_undo_keep_checkpoint(pass, snapshot, err);
        return rc != 0 ? rc : op_snapshots_delete(pass, snapshot, err);
    }
    bool is_surplus = cc_cocoonsnapshot_is_ready(snapshot)
                          ? count_newer_ready(pass, pod_name, snapshot) >= (size_t)pass->set->checkpoints.keep
                          : cc_cocoonsnapshot_is_finished(snapshot) && history_of(pass, pod_name).last != snapshot;
    if (is_surplus && is_last_before_loss(pass, snapshot, pod_name))
        return op_undo_keep_checkpoint(pass, snapshot, err);
    return is_surplus ? op_snapshots_delete(pass, snapshot, err) : 0;
}

/* The newest go last, so that no older one takes their place after a crash. Each goes in whichever version: the set's
 * finalizer goes next, and nothing would try again. */
int op_delete_checkpoints(struct op_pass *pass, struct cc_err *err) {
    op_snapshots_list(pass);
    if (!op_pass_registry(pass) || (pass->snapshots.count == 0 && pass->set->checkpoints.interval_s == 0))
        return 0;
    int rc = op_snapshots_list_checkpoints(pass, err);
    for (size_t i = 0; i < pass->snapshots.count && rc == 0; i++)
        if (!is_last_resort(pass, snapshot_at(pass, i)))
            rc = op_snapshots_delete_at(pass, &pass->snapshots.items[i]->meta, NULL, err);
    for (size_t i = 0; i < pass->snapshots.count && rc == 0; i++) {
        bool is_kept = false;
        if (!is_last_resort(pass, snapshot_at(pass, i)))
            continue;
        rc = op_keep_unsaved_checkpoint(pass, snapshot_at(pass, i), &is_kept, err);
        if (rc == 0 && !is_kept)
            rc = op_snapshots_delete_at(pass, &pass->snapshots.items[i]->meta, NULL, err);
    }
    return rc;
}

/* --- the step ----------------------------------------------------------------------------------------------------- */

int op_step_checkpoints(struct op_pass *pass, struct cc_err *err) {
    bool is_on = pass->set->checkpoints.interval_s > 0;
    int64_t deadline_s = INT64_MAX;
    int rc = 0;
    if (is_on && !op_pass_registry(pass))
        pass->refusal = "spec.checkpoints needs a registry, and OCI_REGISTRY is \"none\": none are taken";
    for (size_t i = 0; i < pass->pods.count && is_on; i++) {
        const struct cc_pod *pod = pass->pods.items[i].pod;
        if (!op_is_managed_slot(pass->set, pod->base.meta.name) ||
            !cc_os_can_hibernate(cc_pod_annotation(pod, CC_KEY_OS)))
            continue;
        struct history history = history_of(pass, pod->base.meta.name);
        if (op_pod_is_awake(pod) && deadline_of(pass, pod, &history) < deadline_s)
            deadline_s = deadline_of(pass, pod, &history);
        if (!op_pass_registry(pass))
            continue;
        if (rc == 0)
            rc = cc_pod_is_hibernating(pod) ? claim_tag(pass, pod, err)
                                            : schedule(pass, &pass->pods.items[i], &history, err);
    }
    for (size_t i = 0; i < pass->pods.count && !is_on && rc == 0; i++)
        rc = mark(pass, &pass->pods.items[i], false, err);
    show_deadline(pass, deadline_s);
    /* Also after a refused create: a full quota has no space for the next checkpoint until old ones have gone. */
    int prune_rc = rc == CC_DENIED ? 0 : rc;
    for (size_t i = 0; i < pass->snapshots.count && prune_rc == 0; i++)
        prune_rc = prune(pass, snapshot_at(pass, i), rc == 0 ? err : &(struct cc_err){0});
    rc = rc != 0 ? rc : prune_rc;
    if (rc == 0 || rc == CC_CANCELED)
        return rc;
    if (rc != CC_CONFLICT)
        op_pass_event(pass, CC_EVENT_WARNING, EVENT_FAILED, "%s", err->msg);
    op_pass_recheck_after(pass, OP_REQUEUE_WAIT_MS);
    return 0;
}
