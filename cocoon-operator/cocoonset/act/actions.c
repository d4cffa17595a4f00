#include "cocoonset/act/actions.h"

#include <string.h>

#include "api/cocoonclaim.h"
#include "base/text.h"
#include "cocoonset/memory/garbage.h"
#include "cocoonset/memory/resumed_base.h"
#include "cocoonset/memory/losses.h"
#include "cocoonset/pass/late_creates.h"
#include "cocoonset/pass/pod_writes.h"
#include "cocoonset/pass/set_writes.h"
#include "cocoonset/pass/status_writes.h"
#include "meta/idle.h"
#include "meta/pod_metadata.h"
#include "meta/pod_reason.h"
#include "meta/vm_spec.h"
#include "obs/log.h"
#include "plan/decide.h"
#include "plan/status.h"
#include "plan/waiting.h"
#include "pods/live.h"

#define DELETE_ATTEMPTS 5 /* on a pod that is written to meanwhile */

/* --- rebuilds ----------------------------------------------------------------------------------------------------- */

static bool is_pod_of_spec(void *ctx, const char *pod_name) {
    struct op_pass *pass = (struct op_pass *)ctx;
    const struct cc_cocoonset *set = pass->set;
    const char *name = op_pass_set_name(pass);
    size_t prefix = strlen(name);
    if (strncmp(pod_name, name, prefix) != 0 || pod_name[prefix] != '-')
        return false;
    const char *rest = pod_name + prefix + 1;
    int32_t slot;
    if (cc_parse_int32(rest, 0, set->agent.replicas, &slot) &&
        cc_text_equal(pod_name, cc_agent_pod_name(name, slot, &pass->arena)))
        return true;
    for (size_t i = 0; i < set->toolbox_count; i++)
        if (cc_text_equal(rest, set->toolboxes[i].name))
            return true;
    return false;
}

static const char *reason_text(struct op_pass *pass, const struct cc_pod *pod) {
    if (!cc_pod_is_terminal(pod))
        return "spec drifted";
    return cc_arena_printf(&pass->arena, "terminal (phase=%s lifecycle=%s)", pod->phase,
                           cc_pod_annotation(pod, CC_KEY_LIFECYCLE_STATE));
}

/* The attempt is counted already, so a failed pod that its node writes to is judged again at once. */
CC_YIELDS static int delete_for_rebuild(struct op_pass *pass, struct op_owned_pod *owned,
                                        const struct op_decision *next, bool *ret_is_deleted, struct cc_err *err) {
    int rc = next->is_outdated ? op_pass_confirm_set(pass, err) : 0;
    for (int attempt = 0; rc == 0; attempt++) {
        bool is_present = false;
        rc = op_pass_delete_pod(pass, owned->pod, next->guards & OP_IF_POD_UNCHANGED, err);
        *ret_is_deleted = rc == 0;
        if (rc != CC_CONFLICT || next->is_outdated || attempt == DELETE_ATTEMPTS)
            break;
        rc = op_pass_read_pod(pass, owned, &is_present, err);
        if (!is_present || cc_object_is_deleting(&owned->pod->base.meta) ||
            !op_pod_is_to_be_replaced(owned->pod, pass->generation))
            break;
    }
    return rc;
}

/* The history comes first: a crash in between costs one attempt of the budget, and the other order its bound. */
CC_YIELDS static int rebuild(struct op_pass *pass, struct op_guest *guest, const struct op_decision *next,
                             struct cc_err *err) {
    struct cc_rebuild_entry *entry = cc_rebuild_put(&pass->rebuilds, &pass->arena, guest->pod_name);
    const char *why = reason_text(pass, guest->owned->pod);
    bool parks = next->rebuild.action == OP_REBUILD_PARK, is_deleted = false;

    entry->generation = pass->generation;
    entry->parked = parks;
    if (!parks) {
        entry->count = next->rebuild.count;
        entry->last_deleted = cc_now_wall();
    }
    if (next->rebuild.action == OP_REBUILD_UNPARK)
        cc_rebuild_remove(&pass->rebuilds, guest->pod_name);
    cc_rebuild_prune(&pass->rebuilds, is_pod_of_spec, pass);
    struct cc_pair letter = {CC_KEY_DEAD_LETTER, cc_arena_printf(&pass->arena, "%lld", (long long)pass->generation)};
    int rc = op_pass_annotate_set(pass, CC_KEY_REBUILD_HISTORY, cc_rebuild_encode(&pass->rebuilds, &pass->arena), err);
    if (rc == 0)
        rc = parks ? op_pass_annotate_pod(pass, guest->owned, letter, false, err)
                   : delete_for_rebuild(pass, guest->owned, next, &is_deleted, err);
    if (rc == 0 && parks) {
        op_pass_count(pass, pass->controller->metrics.dead_letters);
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_DEAD_LETTER,
                      "pod %s exhausted %d rebuilds (%s); left in dead-letter", guest->pod_name, CC_REBUILD_BUDGET,
                      why);
    } else if (is_deleted && next->rebuild.action == OP_REBUILD_DELETE) {
        op_pass_count(pass, pass->controller->metrics.rebuilds);
        op_pass_event(pass, CC_EVENT_NORMAL,
                      guest->owned->kind == OP_POD_MAIN      ? OP_EVENT_MAIN_REBUILDING
                      : guest->owned->kind == OP_POD_TOOLBOX ? OP_EVENT_TOOLBOX_REBUILDING
                                                             : OP_EVENT_SUB_AGENT_REBUILDING,
                      "pod %s attempt %lld/%d (%s)%s", guest->pod_name, (long long)next->rebuild.count,
                      CC_REBUILD_BUDGET, why,
                      next->is_outdated && cc_pod_is_managed(guest->owned->pod) && op_pod_has_vm(guest->owned->pod)
                          ? ": the new pod boots a fresh guest"
                          : "");
    }
    return rc == 0 ? 0 : cc_err_wrap(err, "rebuild");
}

/* --- the other actions -------------------------------------------------------------------------------------------- */

/* The request of a set that is suspended for idleness holds only for an idle guest. */
CC_YIELDS static int hibernate(struct op_pass *pass, struct op_owned_pod *owned, bool only_unchanged,
                               struct cc_err *err) {
    if (cc_pod_hibernates_if_idle(owned->pod) && !cc_cocoonset_is_idle_suspended(pass->set))
        return op_pass_annotate_pod(pass, owned, (struct cc_pair){CC_KEY_HIBERNATE_IF_IDLE, NULL}, false, err);
    if (cc_pod_is_hibernating(owned->pod))
        return 0;
    return op_pass_annotate_pod(pass, owned, (struct cc_pair){CC_KEY_HIBERNATE, "true"}, only_unchanged, err);
}

/* Without the flag the node drops its local copy, which only costs a pull. The response to it, or else a live read,
 * shows whether anybody has resumed the guest since. */
CC_YIELDS static int release(struct op_pass *pass, const struct op_view *view, struct op_guest *guest,
                             bool only_unchanged, struct cc_err *err) {
    struct op_owned_pod *owned = guest->owned;
    const struct cc_pod *judged = owned->pod;
    bool is_present = true;

    if (!cc_flag_is_set(&judged->base.meta.annotations, CC_KEY_KEEP_SNAPSHOT) &&
        op_pass_annotate_pod(pass, owned, (struct cc_pair){CC_KEY_KEEP_SNAPSHOT, "true"}, false, err) != 0)
        cc_log_warn("pod not flagged to keep its local snapshot", CC_KV("pod", guest->pod_name),
                    CC_KV("error", err->msg));
    int rc = owned->pod == judged && !only_unchanged ? op_pass_read_pod(pass, owned, &is_present, err) : 0;
    if (rc == 0 && op_decide(view, guest).action != OP_DO_RELEASE)
        return cc_err_set(err, CC_CONFLICT, "pod %s is no longer hibernated", guest->pod_name);
    if (rc == 0)
        rc = op_pass_delete_pod(pass, owned->pod, only_unchanged, err);
    if (rc == 0 && view->is_saved)
        op_pass_count(pass, pass->controller->metrics.released_pods);
    return rc;
}

CC_YIELDS static int collect(struct op_pass *pass, struct op_guest *guest, enum op_vm_change then, struct cc_err *err) {
    const struct cc_pod *pod = guest->owned->pod;
    bool is_gone = false;
    int rc = op_resumed_keep_as_base(pass, pod, err);

    if (rc == 0)
        rc = op_collect_resumed(pass, pod, &is_gone, err);
    guest->tag = is_gone ? OP_ABSENT : OP_PRESENT;
    if (is_gone && op_pass_record(pass, guest->vm_name, then))
        op_record_put(&pass->memories, guest->pod_name,
                      op_memory_after(op_record_get(&pass->memories, guest->pod_name), pod, OP_POD_RUNS));
    return rc;
}

/* Without a registry it is the only way to the snapshot, and the cache may not show an eviction yet. */
CC_YIELDS static int forget_node(struct op_pass *pass, const struct op_guest *main, enum op_vm_change change,
                                 struct cc_err *err) {
    bool is_awake = true;
    int rc =
        op_pass_registry(pass) ? 0 : op_confirm_awake(pass->controller->options.kube, main->owned->pod, &is_awake, err);
    op_pass_record(pass, main->vm_name, change);
    return rc != 0 || !is_awake ? rc : op_pass_annotate_set(pass, CC_KEY_HIBERNATED_ON_NODE, NULL, err);
}

/* A node clears the VM's id once the snapshot is durable, and reports `hibernated` only when it has removed the VM. */
static bool is_saved_on_request(struct op_pass *pass, const struct cc_pod *pod) {
    const struct cc_guest_status *guest = op_guests_find(&pass->guests, pod->base.meta.name);
    bool has_left_its_vm = guest && !guest->hibernated && op_guest_is_in(guest, pod) && !op_pod_may_have_run(pod) &&
                           *cc_pod_memory(pod).digest && op_last_vm_of(pod, guest->vm_id) != OP_LAST_VM_VANISHED;

    return cc_pod_is_hibernating(pod) && (op_pod_reports_hibernated(pod) || has_left_its_vm);
}

int op_carry_out(struct op_pass *pass, const struct op_view *view, struct op_guest *guest,
                 const struct op_decision *next, struct cc_err *err) {
    struct op_owned_pod *owned = guest->owned;
    bool only_unchanged = next->guards & OP_IF_POD_UNCHANGED;

    if (next->action == OP_DO_COLLECT)
        return collect(pass, guest, next->record, err);
    if (next->action == OP_DO_FORGET_NODE)
        return forget_node(pass, guest, next->record, err);
    /* With a registry, a move or an eviction takes the name again at once. */
    bool frees_name = next->action == OP_DO_RELEASE && (!view->has_registry || pass->was_suspended);
    if (frees_name && op_late_create_keeps_pod(pass, owned->pod))
        return 0;
    int rc = next->guards & OP_IF_SET_UNCHANGED ? op_pass_confirm_set(pass, err) : 0;
    if (rc == 0 && (next->guards & OP_IF_PHASE_STORED))
        rc = op_pass_write_status(pass, next->phase, err);
    bool writes =
        next->action != OP_DO_NOTHING && !(next->action == OP_DO_HIBERNATE && cc_pod_is_hibernating(owned->pod));
    if (rc == 0 && (writes || next->record != OP_VM_NO_CHANGE))
        rc = op_pass_store_guest(pass, owned, next->record, err);
    switch (rc == 0 ? next->action : OP_DO_NOTHING) {
    case OP_DO_RESUME:
        return op_pass_annotate_pod(pass, owned, (struct cc_pair){CC_KEY_HIBERNATE, NULL}, false, err);
    case OP_DO_HIBERNATE:
        return hibernate(pass, owned, only_unchanged, err);
    case OP_DO_ANNOTATE:
        return op_pass_annotate_pod(pass, owned, next->annotation, only_unchanged, err);
    case OP_DO_ALLOW_EVICTION:
        /* Without a registry status.guests is the only place that names the node of a sub-agent or toolbox. With
         * one, the snapshot of a requested hibernate does not name the eviction. */
        rc = view->has_registry && !is_saved_on_request(pass, owned->pod) ? 0
                                                                          : op_losses_store_evicted(pass, owned, err);
        return rc != 0 || (!view->has_registry && op_late_create_keeps_pod(pass, owned->pod))
                   ? rc
                   : op_pass_annotate_pod(pass, owned, (struct cc_pair){CC_KEY_EVICTION_RECORDED, "true"}, false, err);
    case OP_DO_RELEASE:
        return release(pass, view, guest, only_unchanged, err);
    case OP_DO_DELETE:
        return op_pass_delete_pod(pass, owned->pod, only_unchanged, err);
    case OP_DO_REBUILD:
        return rebuild(pass, guest, next, err);
    default:
        return rc;
    }
}

/* --- notices ------------------------------------------------------------------------------------------------------ */

/* The node's message comes last: it may be long, and an event is cut at its limit. */
static void report_failed_wake(struct op_pass *pass, const struct cc_pod *pod) {
    if (cc_pod_reason(pod) == CC_POD_REASON_OTHER_PLATFORM || cc_pod_reason(pod) == CC_POD_REASON_MEMORY_PRESSURE) {
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_RESTORE_FAILED, "pod %s is not restored on node %s%s: %s",
                      pod->base.meta.name, pod->node_name,
                      cc_text_equal(pass->set->node_name, pod->node_name) ? "; remove spec.nodeName to let it move"
                                                                          : "",
                      cc_pod_annotation(pod, CC_KEY_LIFECYCLE_MESSAGE));
        return;
    }
    const char *local = op_pass_registry(pass)
                            ? ""
                            : cc_arena_printf(&pass->arena, "`cocoon snapshot rm %s` on its host and ",
                                              cc_pod_annotation(pod, CC_KEY_VM_NAME));
    op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_RESTORE_FAILED,
                  "pod %s is not restored; its snapshot is kept and its node retries. To discard the guest's state and "
                  "start a new VM, run %s`kubectl annotate pod -n %s %s %s=true`. Cause: %s",
                  pod->base.meta.name, local, op_pass_namespace(pass), pod->base.meta.name, CC_KEY_DISCARD_SNAPSHOT,
                  cc_pod_annotation(pod, CC_KEY_LIFECYCLE_MESSAGE));
}

static const char *describe_eviction(struct op_pass *pass, const struct cc_pod *pod) {
    if (!cc_os_can_hibernate(cc_pod_annotation(pod, CC_KEY_OS)))
        return "cannot be hibernated and keeps running until spec.disruptionPolicy is set to discard";
    if (!cc_pod_is_lifecycle_failed(pod))
        return "is hibernated first";
    return cc_arena_printf(&pass->arena, "holds the pod until it is hibernated or spec.disruptionPolicy is discard: %s",
                           cc_pod_annotation(pod, CC_KEY_LIFECYCLE_MESSAGE));
}

void op_announce(struct op_pass *pass, const struct op_view *view, const struct op_guest *guest,
                 const struct op_decision *next) {
    const struct op_cocoonset_metrics *metrics = &pass->controller->metrics;
    const struct cc_pod *pod = guest->owned->pod;
    const char *name = guest->pod_name, *namespace = op_pass_namespace(pass), *field = "";
    bool is_move = cc_text_equal(next->phase, OP_PHASE_MIGRATING);

    switch (next->notice) {
    case OP_NOTICE_NONE:
        break;
    case OP_NOTICE_MAIN_FAILED:
        if (cc_pod_is_lifecycle_failed(pod))
            cc_metric_add(metrics->failed_lifecycle, 1,
                          (const char *[]){cc_text_or(pass->set->status.phase, OP_PHASE_PENDING)});
        op_pass_event(pass, CC_EVENT_WARNING, op_failure_reason(pod), "main pod %s/%s: %s", namespace, name,
                      cc_text_or(cc_pod_annotation(pod, CC_KEY_LIFECYCLE_MESSAGE), pod->phase));
        break;
    case OP_NOTICE_NO_CAPACITY:
        op_pass_count(pass, is_move ? metrics->moves_unschedulable : metrics->wakes_unschedulable);
        op_pass_event(pass, CC_EVENT_WARNING, is_move ? OP_EVENT_MIGRATE_NO_CAPACITY : OP_EVENT_WAKE_NO_CAPACITY,
                      "main pod %s unschedulable: %s", name, cc_text_or(cc_pod_unschedulable(pod), ""));
        break;
    case OP_NOTICE_WOKEN:
        field = cc_text_equal(pod->node_name, view->last_node) ? "hint-node" : "pool";
        cc_log_info("released main is awake", CC_KV("node", pod->node_name), CC_KV("placement", field));
        cc_metric_add(metrics->wakes, 1, (const char *[]){namespace, op_pass_set_name(pass), field});
        break;
    case OP_NOTICE_RESTORE_FAILED:
        report_failed_wake(pass, pod);
        break;
    case OP_NOTICE_DISCARD_IGNORED:
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_DISCARD_IGNORED,
                      "pod %s has a VM, so annotation %s was removed; to discard the VM, delete the pod", name,
                      CC_KEY_DISCARD_SNAPSHOT);
        break;
    case OP_NOTICE_EVICTING:
        op_pass_wait_for(pass, OP_REASON_EVICTING, "pod %s is being evicted from node %s; its guest %s", name,
                         pod->node_name, describe_eviction(pass, pod));
        break;
    case OP_NOTICE_EDIT_WAITS:
        op_drift_of(pass->set, guest->owned, &field);
        op_pass_wait_for(pass, CC_REASON_REGISTRY_OPEN, "pod %s keeps its old %s and its guest: " OP_GATE_MESSAGE, name,
                         field);
        break;
    case OP_NOTICE_REPLACING_POD:
        op_drift_of(pass->set, guest->owned, &field);
        /* Reason ReplacingPod (Waiting): A guest moves into a new pod after an edit. */
        op_pass_wait_for(pass, "ReplacingPod",
                         "%s was edited: the guest of pod %s is hibernated, and resumes in a new pod%s", field, name,
                         cc_pod_is_lifecycle_failed(pod)
                             ? cc_arena_printf(&pass->arena, ". Its node reports: %s",
                                               cc_pod_annotation(pod, CC_KEY_LIFECYCLE_MESSAGE))
                             : "");
        break;
    }
}
