#include "cocoonset/memory/losses.h"

#include <stdarg.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "cocoonset/memory/discards.h"
#include "cocoonset/memory/forced_evictions.h"
#include "cocoonset/pass/pod_writes.h"
#include "cocoonset/pass/set_writes.h"
#include "cocoonset/pass/status_writes.h"
#include "guest/saved_states.h"
#include "meta/state_loss.h"
#include "meta/vm_spec.h"
#include "obs/log.h"
#include "oci/reference.h"
#include "store/tags.h"

#define FLUSH_RETRIES 2

/* --- noting and storing ------------------------------------------------------------------------------------------- */

static void add_loss(struct op_pass *pass, struct cc_loss_status loss) {
    struct cc_arena *arena = &pass->arena;
    struct cc_guest_status *guest = pass->guests.items ? op_guests_find(&pass->guests, loss.pod_name) : NULL;
    char *message cc_cleanup(cc_free_p) = cc_utf8_publishable(loss.message, CC_STATE_LOSS_MESSAGE_BYTES);
    size_t count = pass->new_loss_count;
    /* The next guest may not descend from that snapshot. A cold boot keeps its files, and a vanished VM fails over. */
    if (guest && !cc_text_equal(loss.cause, CC_LOSS_VM_STOPPED) &&
        !cc_state_loss_is_vm_gone(loss.cause, loss.message, guest->vm_id))
        guest->snapshot = "";
    /* The array is full whenever its length is zero or a power of two. */
    if ((count & (count - 1)) == 0) {
        struct cc_loss_status *grown = CC_ARENA_ARRAY(arena, struct cc_loss_status, count ? 2 * count : 1);
        for (size_t i = 0; i < count; i++)
            grown[i] = pass->new_losses[i];
        pass->new_losses = grown;
    }
    pass->new_losses[pass->new_loss_count++] =
        (struct cc_loss_status){.pod_name = cc_arena_strdup(arena, loss.pod_name),
                                .vm_name = cc_arena_strdup(arena, loss.vm_name),
                                .vm_id = guest ? guest->vm_id : loss.vm_id,
                                .cause = cc_arena_strdup(arena, loss.cause),
                                .message = cc_arena_strdup(arena, message),
                                .time = loss.time};
}

void op_loss_record(struct op_pass *pass, const char *pod_name, const char *vm_name, const char *cause,
                    const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    char *message cc_cleanup(cc_free_p) = cc_xvasprintf(format, arguments);
    va_end(arguments);
    add_loss(pass, (struct cc_loss_status){.pod_name = pod_name,
                                           .vm_name = vm_name,
                                           .vm_id = "",
                                           .cause = cause,
                                           .message = message,
                                           .time = cc_now_wall()});
}

static const struct cc_loss_status *latest_loss(struct op_pass *pass, const char *pod_name) {
    const struct cc_loss_status *loss = op_loss_find(pass->new_losses, pass->new_loss_count, pod_name);
    const struct cc_cocoonset_status *history = &pass->set->status;
    return loss ? loss : op_loss_find(history->losses, history->loss_count, pod_name);
}

/* The latest loss of each pod that the spec asks for, oldest first: the spec bounds the list. */
static struct cc_loss_status *merge_losses(struct op_pass *pass, size_t *ret_count) {
    const struct cc_cocoonset_status *history = &pass->set->status;
    size_t total = history->loss_count + pass->new_loss_count;
    struct cc_loss_status *merged = CC_ARENA_ARRAY(&pass->arena, struct cc_loss_status, total + 1);
    *ret_count = 0;
    for (size_t i = 0; i < total; i++) {
        const struct cc_loss_status *loss =
            i < history->loss_count ? &history->losses[i] : &pass->new_losses[i - history->loss_count];
        if (latest_loss(pass, loss->pod_name) == loss && op_is_managed_slot(pass->set, loss->pod_name))
            merged[(*ret_count)++] = *loss;
    }
    return merged;
}

static void announce(struct op_pass *pass, const struct cc_loss_status *loss) {
    if (cc_text_equal(loss->cause, CC_LOSS_VM_STOPPED) &&
        cc_text_equal(op_pass_set_annotation(pass, CC_KEY_REBOOTS_ITSELF), "true"))
        return;
    cc_log_warn("guest state lost", CC_KV("pod", loss->pod_name), CC_KV("vm", loss->vm_name),
                CC_KV("cause", loss->cause));
    op_count_loss(&pass->controller->metrics, loss->cause);
    op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_STATE_LOST, "VM %s of pod %s lost its state (%s): %s", loss->vm_name,
                  loss->pod_name, loss->cause, loss->message);
}

/* True for a pod that has gone without a VM after this reconcile observed it. The next one must still see its last
 * version, or it would report the resume as lost. */
static bool is_needed_by_record(struct op_pass *pass, const struct cc_pod *pod) {
    const struct op_owned_pod *listed = op_pods_find(&pass->pods, pod->base.meta.name);
    struct op_memory memory = op_record_get(&pass->memories, pod->base.meta.name);
    bool has_successor = listed && !cc_text_equal(listed->pod->base.meta.uid, pod->base.meta.uid);
    return op_memory_is_on(pass) && memory.stage >= OP_MEMORY_CREATING && !has_successor &&
           op_pod_left_without_running(pod) && !op_pod_is_behind(pod, memory.id.epoch);
}

/* A pod that is gone matters until what it showed is stored. */
static void forget_departed(struct op_pass *pass) {
    struct op_set_notes *notes = op_notes_find(&pass->controller->notes, pass->set);
    for (size_t i = notes ? notes->departed_count : 0; i-- > 0;)
        if (notes->departed[i].is_read && !is_needed_by_record(pass, notes->departed[i].pod))
            op_notes_forget_departed(notes, i);
}

/* True when the set has changed, but not its guests or losses. The pass then has the new version. */
CC_YIELDS static bool catch_up(struct op_pass *pass) {
    const struct cc_cocoonset *live;
    if (op_pass_read_set(pass, &live, &(struct cc_err){0}) != 0 || !live)
        return false;
    json_t *changes cc_cleanup(cc_json_decref_p) = cc_cocoonset_status_patch(&pass->set->status, &live->status);
    bool is_same = cc_text_equal(live->base.meta.uid, pass->set->base.meta.uid) &&
                   !cc_json_path(changes, "status", "guests", NULL) &&
                   !cc_json_path(changes, "status", "stateLosses", NULL);
    if (is_same)
        op_pass_replace_set(pass, live);
    return is_same;
}

/* When the response is lost the entry may be stored, and would then never be announced: twice is better than never. */
CC_YIELDS static int store(struct op_pass *pass, int retries, struct cc_err *err) {
    size_t count;
    struct cc_loss_status *merged = merge_losses(pass, &count);
    int rc = op_pass_write_history(pass, merged, count, err);
    while (rc == CC_CONFLICT && retries-- > 0 && catch_up(pass))
        rc = op_pass_write_history(pass, merged, count, err);
    for (size_t i = 0; i < pass->new_loss_count && (rc == 0 || cc_write_may_arrive_late(err)); i++)
        announce(pass, &pass->new_losses[i]);
    pass->new_loss_count = 0;
    return rc == 0 ? 0 : cc_err_wrap(err, "record the loss of a guest");
}

int op_losses_flush(struct op_pass *pass, struct cc_err *err) {
    if (pass->new_loss_count == 0 || !pass->guests.items)
        return 0;
    for (size_t i = 0; i < pass->new_loss_count; i++)
        op_guests_remove(&pass->guests, pass->new_losses[i].pod_name);
    /* These losses are this reconcile's own doing, and the next one could not tell their cause. */
    int rc = store(pass, FLUSH_RETRIES, err);
    if (rc == 0)
        forget_departed(pass);
    return rc;
}

/* --- what the node reports ---------------------------------------------------------------------------------------- */

/* Completes *loss, which names the pod and its VM. True when the report is one that the status does not have yet. */
static bool is_news(struct op_pass *pass, const char *text, struct cc_loss_status *loss) {
    struct cc_state_loss report;
    if (!cc_state_loss_parse(text, &pass->arena, &report) || !op_is_managed_slot(pass->set, loss->pod_name))
        return false;
    loss->cause = report.cause;
    loss->message = report.message;
    loss->time = report.time;
    const struct cc_loss_status *known = latest_loss(pass, loss->pod_name);
    return !known || !cc_loss_status_is_same_loss(known, loss);
}

static bool read_report(struct op_pass *pass, const struct cc_pod *pod, struct cc_loss_status *ret) {
    *ret = (struct cc_loss_status){.pod_name = pod->base.meta.name, .vm_name = cc_pod_annotation(pod, CC_KEY_VM_NAME)};
    if (!is_news(pass, cc_pod_annotation(pod, CC_KEY_STATE_LOSS), ret))
        return false;
    ret->vm_id = cc_arena_strdup(&pass->arena, cc_pod_annotation(pod, CC_KEY_VM_ID));
    return true;
}

/* Its node had confirmed a snapshot, by its state or by clearing the VM id. */
static bool left_hibernated(const struct cc_pod *pod) {
    return op_pod_reports_hibernated(pod) || (!op_pod_may_have_run(pod) && cc_pod_is_hibernating(pod));
}

/* A pod is also asked to hibernate before it has a VM, and then has nothing to lose. */
static bool has_saved_guest(const struct cc_pod *pod) {
    struct cc_memory_id saved = cc_pod_memory(pod);

    return !cc_pod_defers_boot(pod) &&
           (op_pod_reports_hibernated(pod) || *saved.digest ||
            cc_text_equal(cc_pod_annotation(pod, CC_KEY_LIFECYCLE_STATE), CC_STATE_HIBERNATING));
}

/* The end of this very VM is recorded already: its pod went during the reconcile that found it missing. */
static bool is_superseded(struct op_pass *pass, const struct cc_loss_status *report) {
    const struct cc_loss_status *known = latest_loss(pass, report->pod_name);
    const struct cc_guest_status *guest = op_guests_find(&pass->guests, report->pod_name);
    bool resumes_older = guest && guest->hibernated && !op_guest_is_saved(guest) &&
                         cc_text_equal(guest->vm_id, report->vm_id) && cc_text_equal(report->cause, CC_LOSS_VM_GONE);
    return known && !cc_text_is_empty(report->vm_id) && cc_text_equal(known->vm_id, report->vm_id) &&
           (resumes_older || cc_text_equal(known->cause, CC_LOSS_POD_REPLACED));
}

/* Whether a failover has already written a checkpoint or base to the guest's tag. The pod was deleted during that
 * reconcile, so its last version is out of date. */
static bool has_failed_over(struct op_pass *pass, const struct cc_guest_status *guest) {
    const struct cc_loss_status *known = latest_loss(pass, guest->pod_name);
    return known && guest->hibernated && cc_text_equal(known->vm_id, guest->vm_id) &&
           (guest->is_host_lost || cc_text_equal(known->cause, CC_LOSS_CHECKPOINT));
}

/* A resume gives a new VM id, so this version is from before the hibernate, unless that was undone. Without a registry,
 * believing it would send the next pod to another node than the snapshot's. */
static bool may_predate_local_save(struct op_pass *pass, const struct cc_pod *pod) {
    const struct cc_guest_status *guest =
        op_pass_registry(pass) ? NULL : op_guests_find(&pass->guests, pod->base.meta.name);
    return guest && guest->hibernated && op_guest_is_in(guest, pod) && op_pod_has_vm(pod) &&
           cc_text_equal(guest->vm_id, cc_pod_annotation(pod, CC_KEY_VM_ID)) &&
           op_reclaim_has(&pass->record, cc_pod_annotation(pod, CC_KEY_VM_NAME));
}

/* A pod may go right after its node's last annotation. True when that changes its guest, which must then be stored: the
 * last state of such a pod is known in memory only. */
static bool read_departed(struct op_pass *pass) {
    struct op_set_notes *notes = op_notes_find(&pass->controller->notes, pass->set);
    bool is_changed = false;
    for (size_t i = 0; notes && i < notes->departed_count; i++) {
        const struct cc_pod *pod = notes->departed[i].pod;
        struct cc_guest_status *guest = op_guests_find(&pass->guests, pod->base.meta.name);
        struct cc_loss_status loss;
        if (read_report(pass, pod, &loss) && !is_superseded(pass, &loss))
            add_loss(pass, loss);
        /* After a relist the last version that the cache had may be older than what the status was made from. A
         * terminating pod gets no new generation, and is not resumed any more. */
        bool is_outdated =
            !(cc_object_is_deleting(&pod->base.meta) && cc_pod_is_hibernating(pod)) &&
            cc_generation_of(&pod->base.meta.annotations, CC_KEY_GENERATION) < pass->set->status.observed_generation;
        bool has_vm = op_pod_may_have_run(pod) && !may_predate_local_save(pass, pod);
        if (guest && op_guest_is_in(guest, pod) && guest->hibernated != left_hibernated(pod) &&
            (has_vm || (!guest->hibernated && !is_outdated)) && !has_failed_over(pass, guest)) {
            if (left_hibernated(pod))
                op_guest_mark_saved(guest);
            else
                op_guest_mark_running(guest);
            guest->snapshot = ""; /* that snapshot belongs to an earlier VM */
            is_changed = true;
        }
        /* It was evicted before any status listed it, and its tag must not be left without a name in the set. */
        if (!guest && cc_pod_is_hibernated_by_eviction(pod) && left_hibernated(pod) && has_saved_guest(pod) &&
            !op_pods_find(&pass->pods, pod->base.meta.name) && !notes->departed[i].is_read) {
            op_guests_put_hibernated(&pass->guests, pod->base.meta.name, pod, &pass->arena);
            is_changed = true;
        }
        notes->departed[i].is_read = true;
    }
    return is_changed;
}

/* --- what a new pod shows ----------------------------------------------------------------------------------------- */

enum verdict {
    VERDICT_SAME_POD,
    VERDICT_UNDECIDED, /* it depends on the node that the pod is bound to */
    VERDICT_RESTORES,
    VERDICT_BOOTS_FRESH,
};

/* A node restores an unmarked main or toolbox whenever it finds a snapshot. With a registry, the reclaim record lists
 * the VM before such a pod is created, and does not if there is no tag. Without one, the snapshot is on its old node.
 */
static enum verdict judge(struct op_pass *pass, const struct op_owned_pod *owned) {
    const struct cc_pod *pod = owned->pod;
    const struct cc_guest_status *guest = op_guests_find(&pass->guests, pod->base.meta.name);
    if (!guest || op_guest_is_in(guest, pod) || !op_is_managed_slot(pass->set, pod->base.meta.name))
        return VERDICT_SAME_POD;
    if (op_pod_is_marked_for_restore(pod))
        return VERDICT_RESTORES;
    if (op_pass_registry(pass))
        return op_reclaim_has(&pass->record, cc_pod_annotation(pod, CC_KEY_VM_NAME)) ? VERDICT_RESTORES
                                                                                     : VERDICT_BOOTS_FRESH;
    if (!guest->hibernated || owned->kind == OP_POD_SUB_AGENT)
        return VERDICT_BOOTS_FRESH;
    if (cc_text_is_empty(pod->node_name))
        return VERDICT_UNDECIDED;
    return cc_text_is_empty(guest->node_name) || cc_text_equal(guest->node_name, pod->node_name) ? VERDICT_RESTORES
                                                                                                 : VERDICT_BOOTS_FRESH;
}

/* The node has said that this very VM is gone, and then deleted its pod: that is one loss, not two. */
bool op_loss_is_reported_gone(struct op_pass *pass, const struct cc_guest_status *guest) {
    const struct cc_loss_status *loss = latest_loss(pass, guest->pod_name);
    /* Not by loss->vm_id: a report that is read late is stored with the id of the pod's next VM. */
    return loss && !guest->hibernated && cc_state_loss_is_vm_gone(loss->cause, loss->message, guest->vm_id);
}

static const char *last_node_of(struct op_pass *pass, const struct cc_guest_status *guest) {
    return !guest || cc_text_is_empty(guest->node_name) ? "the node that ran it last"
                                                        : cc_arena_printf(&pass->arena, "node %s", guest->node_name);
}

void op_loss_record_tag_gone(struct op_pass *pass, const char *pod_name, const char *vm_name, const char *note) {
    op_loss_record(
        pass, pod_name, vm_name, CC_LOSS_SNAPSHOT_GONE,
        "snapshot %s:hibernate is gone from the registry; the new pod boots fresh%s. A local copy may be left on %s",
        vm_name, note, last_node_of(pass, op_guests_find(&pass->guests, pod_name)));
}

static void report_fresh_boot(struct op_pass *pass, const struct cc_guest_status *guest, const char *vm_name) {
    const char *node = last_node_of(pass, guest), *note = op_discards_note(pass, guest->pod_name);
    if (!guest->hibernated && guest->is_host_lost && op_guest_is_deleted(guest))
        op_loss_record(pass, guest->pod_name, vm_name, CC_LOSS_POD_REPLACED,
                       "its VM on %s was lost, and its pod was deleted or rebuilt; the new pod boots fresh%s", node,
                       note);
    else if (!guest->hibernated && guest->is_host_lost)
        op_loss_record(pass, guest->pod_name, vm_name, CC_LOSS_POD_REPLACED,
                       "its VM on %s was lost, and it has no checkpoint, hibernate or CocoonSnapshot to resume; the "
                       "new pod boots fresh",
                       node);
    else if (!guest->hibernated && *note)
        op_loss_record(pass, guest->pod_name, vm_name, CC_LOSS_POD_REPLACED,
                       "its pod was deleted or rebuilt, and the new pod boots fresh%s", note);
    else if (!guest->hibernated)
        op_loss_record(pass, guest->pod_name, vm_name, CC_LOSS_POD_REPLACED,
                       "its pod was deleted, evicted or rebuilt while the VM ran on %s; the new pod boots fresh, "
                       "without the guest's memory and files",
                       node);
    else if (op_pass_registry(pass))
        op_loss_record_tag_gone(pass, guest->pod_name, vm_name, "");
    else
        op_loss_record(pass, guest->pod_name, vm_name, CC_LOSS_SNAPSHOT_GONE,
                       "its pod was replaced and cannot use the local snapshot; the new pod boots fresh. A copy may be "
                       "left on %s",
                       node);
}

int op_loss_expect_fresh_boot(struct op_pass *pass, const char *pod_name, const char *vm_name, struct cc_err *err) {
    const struct cc_guest_status *guest = op_guests_find(&pass->guests, pod_name);
    const struct cc_pod *pod = NULL;
    /* No status lists a fork before its first VM. Its memory is not lost: the CocoonSnapshot had all of it. */
    if (!guest && !cc_text_is_empty(pass->set->from_snapshot) && op_reclaim_needs_restore(&pass->record, vm_name) &&
        op_record_get(&pass->memories, pod_name).id.epoch.pod == 0)
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_FORK_COPY_MISSING,
                      "%s:hibernate is missing, so pod %s does not start from CocoonSnapshot %s; name that in "
                      "spec.restore to get its guest",
                      vm_name, pod_name, pass->set->from_snapshot);
    if (!guest || op_loss_is_reported_gone(pass, guest))
        return 0;
    int rc = op_pass_find_pod(pass, pod_name, false, &pod, err);
    if (rc == 0 && !pod)
        report_fresh_boot(pass, guest, vm_name);
    return rc;
}

void op_loss_record_failover(struct op_pass *pass, const struct cc_guest_status *guest, const char *vm_name,
                             const char *cause, const char *source, struct cc_wall saved) {
    int64_t age_s = cc_now_wall().ns / CC_NS_PER_S - saved.ns / CC_NS_PER_S;
    char time[CC_RFC3339_BYTES];
    const char *age = !cc_wall_is_set(saved)
                          ? ", whose age is unknown"
                          : cc_arena_printf(&pass->arena, " of %s, which was %lld seconds old",
                                            cc_rfc3339_seconds(saved, time), (long long)(age_s > 0 ? age_s : 0));
    op_loss_record(pass, guest->pod_name, vm_name, cause, "its VM on %s was lost; it resumes from %s%s%s",
                   last_node_of(pass, guest), source, age, op_discards_note(pass, guest->pod_name));
}

static void report_older_snapshot(struct op_pass *pass, const struct cc_guest_status *guest, const char *vm_name,
                                  struct cc_wall saved) {
    if (guest->is_host_lost)
        op_loss_record_failover(pass, guest, vm_name, CC_LOSS_OLDER_SNAPSHOT, "its snapshot", saved);
    else
        op_loss_record(
            pass, guest->pod_name, vm_name, CC_LOSS_OLDER_SNAPSHOT,
            "its pod went away before the VM was hibernated; the new pod resumes from a snapshot that may be older%s",
            op_discards_note(pass, guest->pod_name));
}

/* saved: when the snapshot in the guest's tag was taken. *ret_store: the change cannot wait for the next status write,
 * because the following steps may change the facts that it is based on. */
static void follow_guest(struct op_pass *pass, const struct op_owned_pod *owned, struct cc_wall saved,
                         bool *ret_store) {
    enum verdict verdict = judge(pass, owned);
    if (verdict == VERDICT_SAME_POD || verdict == VERDICT_UNDECIDED)
        return;
    struct cc_guest_status *guest = op_guests_find(&pass->guests, owned->pod->base.meta.name);
    const char *vm_name = cc_pod_annotation(owned->pod, CC_KEY_VM_NAME);
    bool is_reported = op_loss_is_reported_gone(pass, guest);
    *ret_store |= !op_pod_is_marked_for_restore(owned->pod);
    if (verdict == VERDICT_BOOTS_FRESH) {
        if (!is_reported)
            report_fresh_boot(pass, guest, vm_name);
        op_guests_remove(&pass->guests, owned->pod->base.meta.name);
        return;
    }
    /* A push may have just finished, or the pod may have hibernated while no operator ran, but a warning too many is
     * better than a silent loss. */
    if (!is_reported && !guest->hibernated)
        report_older_snapshot(pass, guest, vm_name, saved);
    if (pass->set->checkpoints.interval_s > 0)
        guest->first_pod_uid = op_guest_id(guest);
    guest->pod_uid = owned->pod->base.meta.uid;
    guest->snapshot = "";
    guest->is_host_lost = false;
    op_guest_mark_resuming(guest);
}

void op_loss_follow_new_pod(struct op_pass *pass, const struct cc_pod *pod) {
    struct op_owned_pod owned = op_classify_one(pod);
    if (cc_pod_is_managed(pod) && judge(pass, &owned) == VERDICT_BOOTS_FRESH)
        follow_guest(pass, &owned, (struct cc_wall){0}, &(bool){false});
}

/* The status shows the guest running and its pod is gone. If that pod was evicted, the manifest says so. */
CC_YIELDS static int find_eviction(struct op_pass *pass, struct cc_guest_status *guest, struct op_tag *ret,
                                   struct cc_err *err) {
    struct cc_snapshot_owner owner = op_pass_owner(pass);
    struct cc_loss_status loss = {
        .pod_name = guest->pod_name, .vm_name = op_pass_vm_name(pass, guest->pod_name), .vm_id = ""};
    struct op_tag tag = {0};
    int rc = !op_pass_registry(pass)
                 ? 0
                 : op_tag_read(op_pass_registry(pass), &owner, loss.vm_name, CC_TAG_HIBERNATE, &pass->arena, &tag, err);
    *ret = tag;
    if (tag.is_present && *tag.evicted_pod && cc_text_equal(tag.evicted_pod, guest->pod_uid))
        op_guest_mark_saved(guest);
    if (guest->hibernated && is_news(pass, tag.state_loss, &loss))
        add_loss(pass, loss);
    return rc == 0 ? 0 : cc_err_wrap(err, "read the snapshot of pod %s", guest->pod_name);
}

/* A suspended set may create no pod for a long time, so a running guest whose pod has gone is judged without one. */
CC_YIELDS static int observe_missing(struct op_pass *pass, struct cc_guest_status *guest, bool *ret_store,
                                     struct cc_err *err) {
    const struct cc_pod *live = NULL;
    struct op_tag tag = {0};
    int rc = op_pass_find_pod(pass, guest->pod_name, false, &live, err);
    if (rc == 0 && !live)
        rc = find_eviction(pass, guest, &tag, err);
    if (rc != 0 || live)
        return rc;
    const char *vm_name = op_pass_vm_name(pass, guest->pod_name);
    *ret_store = true;
    if (!guest->hibernated && !op_loss_is_reported_gone(pass, guest))
        tag.is_present ? report_older_snapshot(pass, guest, vm_name, tag.saved)
                       : report_fresh_boot(pass, guest, vm_name);
    op_guest_mark_resuming(guest);
    if (!tag.is_present)
        op_guests_remove(&pass->guests, guest->pod_name);
    return 0;
}

/* A node that resumes a vanished VM from its last local snapshot pushes that first. Only the record gets the tag
 * deleted once the guest runs. */
CC_YIELDS static int record_pushed_snapshot(struct op_pass *pass, const struct cc_loss_status *loss,
                                            struct cc_err *err) {
    if (!op_pass_registry(pass) || !cc_text_equal(loss->cause, CC_LOSS_OLDER_SNAPSHOT) ||
        cc_text_is_empty(loss->vm_name) || !op_pass_record(pass, loss->vm_name, OP_VM_ON_SNAPSHOT))
        return 0;
    return op_pass_store(pass, err);
}

/* A deletion other than an eviction gives the guest up, and a cache may still show a pod whose end is reported. */
static bool needs_first_entry(struct op_pass *pass, const struct cc_pod *pod) {
    const struct cc_loss_status *known = latest_loss(pass, pod->base.meta.name);

    return cc_pod_is_managed(pod) &&
           (!cc_object_is_deleting(&pod->base.meta) || cc_pod_is_hibernated_by_eviction(pod)) &&
           op_reclaim_state(&pass->record, cc_pod_annotation(pod, CC_KEY_VM_NAME)) != OP_VM_DISCARD &&
           !(known && cc_text_equal(known->cause, CC_LOSS_POD_REPLACED) &&
             cc_text_equal(known->vm_id, cc_pod_annotation(pod, CC_KEY_VM_ID)));
}

/* The pod has a VM, and its slot has no entry, or one that shows the guest hibernated from an earlier VM. */
static bool has_unlisted_vm(struct op_pass *pass, const struct cc_pod *pod) {
    if (!pass->guests.items || !op_pod_has_vm(pod) || !op_is_managed_slot(pass->set, pod->base.meta.name))
        return false;
    const struct cc_guest_status *guest = op_guests_find(&pass->guests, pod->base.meta.name);

    return guest ? guest->hibernated && !cc_text_equal(guest->vm_id, cc_pod_annotation(pod, CC_KEY_VM_ID))
                 : needs_first_entry(pass, pod);
}

bool op_loss_list_new_vm(struct op_pass *pass, const struct cc_pod *pod) {
    if (!has_unlisted_vm(pass, pod))
        return false;
    const struct cc_guest_status *guest = op_guests_find(&pass->guests, pod->base.meta.name);

    if (guest && !op_guest_is_in(guest, pod))
        return false;
    const struct cc_cache *nodes = pass->controller->options.virtual_nodes;
    const struct cc_object *node = nodes ? cc_cache_get(nodes, "", pod->node_name) : NULL;
    struct op_owned_pod owned = op_classify_one(pod);

    owned.node_uid = node ? cc_arena_strdup(&pass->arena, node->meta.uid) : NULL;
    cc_object_unref(node);
    op_pass_retire(pass, cc_object_ref(&pod->base));
    op_guests_refresh(&pass->guests, pass->set, &(struct op_pods){.items = &owned, .count = 1}, &pass->arena);
    return true;
}

/* A repeated create that arrives after the first pod's eviction makes a pod that the record does not expect. Its node
 * finds the eviction's snapshot and resumes it all the same. */
CC_YIELDS static int record_eviction(struct op_pass *pass, const struct op_owned_pod *owned, struct cc_err *err) {
    const struct cc_guest_status *guest = op_guests_find(&pass->guests, owned->pod->base.meta.name);
    const char *vm_name = cc_pod_annotation(owned->pod, CC_KEY_VM_NAME);
    struct cc_snapshot_owner owner = op_pass_owner(pass);
    struct op_tag tag;

    if (!op_pass_registry(pass) || judge(pass, owned) != VERDICT_BOOTS_FRESH)
        return 0;
    if (op_tag_read(op_pass_registry(pass), &owner, vm_name, CC_TAG_HIBERNATE, &pass->arena, &tag, err) != 0)
        return cc_err_wrap(err, "read the snapshot of pod %s", guest->pod_name);
    bool has_other_guest = op_pod_has_vm(owned->pod) && !cc_text_equal(cc_pod_memory(owned->pod).digest, tag.id.digest);

    if (!tag.is_present || !*tag.evicted_pod || !cc_text_equal(tag.evicted_pod, guest->pod_uid) || has_other_guest)
        return 0;
    op_pass_record(pass, vm_name, OP_VM_ON_POD_GONE);
    return op_pass_store(pass, err);
}

/* A cache that lags may show a pod, or an annotation, from before what the status has: the server is asked before
 * anything is reported. */
CC_YIELDS static int observe_pod(struct op_pass *pass, struct op_owned_pod *owned, bool *ret_store,
                                 struct cc_err *err) {
    struct cc_loss_status loss;
    bool present = true, may_be_stale = may_predate_local_save(pass, owned->pod);
    if (may_be_stale || judge(pass, owned) == VERDICT_BOOTS_FRESH || read_report(pass, owned->pod, &loss)) {
        int rc = op_pass_read_pod(pass, owned, &present, err);
        if (rc == 0 && !present && may_be_stale)
            return cc_err_set(err, CC_CONFLICT, "the cache still shows pod %s", owned->pod->base.meta.name);
        if (rc == 0 && present)
            rc = record_eviction(pass, owned, err);
        if (rc != 0 || !present)
            return rc;
    }
    struct cc_guest_status *guest = op_guests_find(&pass->guests, owned->pod->base.meta.name);
    struct op_tag tag = {0};
    if (guest && !guest->hibernated && judge(pass, owned) == VERDICT_RESTORES) {
        int rc = find_eviction(pass, guest, &tag, err);
        if (rc != 0)
            return rc;
        *ret_store = true; /* the tag is deleted once the guest runs */
    }
    follow_guest(pass, owned, tag.saved, ret_store);
    if (cc_pod_has_id_of_lost_vm(owned->pod))
        *ret_store |= op_loss_list_new_vm(pass, owned->pod);
    if (!read_report(pass, owned->pod, &loss))
        return 0;
    int rc = record_pushed_snapshot(pass, &loss, err);
    if (rc == 0)
        add_loss(pass, loss);
    return rc;
}

int op_losses_observe(struct op_pass *pass, struct cc_err *err) {
    const struct cc_cocoonset_status *history = &pass->set->status;
    op_guests_load(pass->set, history, &pass->pods, &pass->record, &pass->arena, &pass->guests);
    /* What an older operator's status tells of a missing pod is gone once that pod has been created. */
    bool must_store = pass->guests.count > history->guest_count && !cc_cocoonset_is_suspended(pass->set);
    must_store |= read_departed(pass);
    op_discards_observe(pass, &must_store);
    int rc = op_record_forced_evictions(pass, &must_store, err);
    for (size_t i = 0; i < pass->pods.count && rc == 0; i++)
        if (cc_pod_is_managed(pass->pods.items[i].pod))
            rc = observe_pod(pass, &pass->pods.items[i], &must_store, err);
    if (rc == 0 && (must_store || pass->new_loss_count > 0))
        rc = store(pass, 0, err);
    if (rc == 0)
        forget_departed(pass);
    else
        pass->guests = (struct op_guests){0}; /* no later write may drop an entry whose loss is not stored */
    return rc;
}

int op_losses_store(struct op_pass *pass, struct cc_err *err) {
    int rc = store(pass, 0, err);
    if (rc != 0)
        pass->guests = (struct op_guests){0}; /* as in op_losses_observe */
    return rc;
}

CC_YIELDS static int observe_all_missing(struct op_pass *pass, bool only_kept, struct cc_err *err) {
    bool must_store = false;
    int rc = 0;
    for (size_t i = pass->guests.count; i-- > 0 && rc == 0;) {
        struct cc_guest_status *guest = &pass->guests.items[i];
        if (only_kept && !(op_guest_is_deleted(guest) && *op_discards_note(pass, guest->pod_name)))
            continue;
        if (!guest->hibernated && op_is_managed_slot(pass->set, guest->pod_name) &&
            !op_pods_find(&pass->pods, guest->pod_name) && !cc_strlist_has(&pass->postponed_pods, guest->pod_name))
            rc = observe_missing(pass, guest, &must_store, err);
    }
    if (rc != 0)
        pass->guests = (struct op_guests){0}; /* as in op_losses_observe */
    return rc == 0 && must_store ? op_losses_store(pass, err) : rc;
}

int op_losses_observe_missing(struct op_pass *pass, struct cc_err *err) {
    return cc_cocoonset_is_suspended(pass->set) ? observe_all_missing(pass, false, err) : 0;
}

int op_losses_observe_kept(struct op_pass *pass, struct cc_err *err) {
    return observe_all_missing(pass, true, err);
}

/* The pod is read live, because the entry must not return to a pod that it has left. */
int op_losses_store_new_vm(struct op_pass *pass, const struct cc_pod *pod, struct cc_err *err) {
    struct op_owned_pod owned = op_classify_one(pod);
    bool is_present = false, must_store = false;

    if (!op_pass_registry(pass) || !has_unlisted_vm(pass, pod))
        return 0;
    cc_object_ref(&pod->base); /* a read replaces the reference that `owned` holds */
    int rc = op_pass_read_pod(pass, &owned, &is_present, err);

    if (rc == 0 && is_present)
        rc = observe_pod(pass, &owned, &must_store, err);
    op_pass_retire(pass, &owned.pod->base);
    if (rc != 0 || !is_present)
        return rc;
    op_loss_list_new_vm(pass, owned.pod);
    return op_losses_store(pass, err);
}

int op_losses_store_evicted(struct op_pass *pass, struct op_owned_pod *owned, struct cc_err *err) {
    bool must_store = true;
    int rc = observe_pod(pass, owned, &must_store, err);
    if (rc != 0)
        return rc;
    op_guests_put_hibernated(&pass->guests, owned->pod->base.meta.name, owned->pod, &pass->arena);
    return op_losses_store(pass, err);
}
