#include "plan/decide.h"

#include "base/text.h"
#include "meta/guest_network.h"
#include "meta/idle.h"
#include "meta/pod_metadata.h"
#include "meta/pod_reason.h"
#include "meta/program.h"
#include "meta/state_loss.h"
#include "plan/edit.h"
#include "plan/status.h"
#include "plan/transit.h"

static const struct op_decision NOTHING;

static struct op_decision annotate(const char *key, const char *value) {
    return (struct op_decision){.action = OP_DO_ANNOTATE, .annotation = {key, value}};
}

/* --- a pod that has failed, or no longer fits the spec ------------------------------------------------------------ */

/* The entry of status.guests for this very pod; NULL = none. */
static const struct cc_guest_status *listed_guest(const struct op_view *view, const struct cc_pod *pod) {
    const struct cc_guest_status *listed =
        view->guests && view->guests->count > 0 ? op_guests_find(view->guests, pod->base.meta.name) : NULL;
    return listed && op_guest_is_in(listed, pod) ? listed : NULL;
}

static enum op_last_vm last_vm_of(const struct op_view *view, const struct cc_pod *pod) {
    const struct cc_guest_status *listed = listed_guest(view, pod);
    return op_last_vm_of(pod, listed ? listed->vm_id : NULL);
}

/* The cache may still show the pod that the last rebuild deleted, and parking that one would block its replacement. */
static struct op_decision rebuild(const struct op_view *view, const struct op_guest *guest, bool is_outdated,
                                  unsigned guards) {
    struct op_rebuild_decision budget =
        op_rebuild_decide(guest->owned->pod, !is_outdated, guest->rebuilds, view->set->base.meta.generation, view->now);
    bool is_parked = budget.action == OP_REBUILD_PARK || budget.action == OP_REBUILD_LEAVE_PARKED;
    struct op_decision next = {.rebuild = budget,
                               .is_outdated = is_outdated,
                               .phase = is_parked ? OP_PHASE_FAILED : NULL,
                               .wait_ms = budget.wait_ms};

    if (budget.action == OP_REBUILD_PARK || budget.action == OP_REBUILD_UNPARK || budget.action == OP_REBUILD_DELETE) {
        next.action = OP_DO_REBUILD;
        next.guards = is_parked ? OP_IF_POD_AGREES : guards;
    }
    return next;
}

/* A failed pod is left to its node while it has a snapshot to restore. It does not always show that: an older operator
 * creates it unmarked, and another node agent may report no start time. */
static struct op_decision recover(const struct op_view *view, const struct op_guest *guest) {
    const struct cc_pod *pod = guest->owned->pod;
    struct op_decision next = rebuild(view, guest, false, OP_IF_POD_AGREES | OP_IF_POD_UNCHANGED);

    /* It was created to fork because no snapshot was known, and its node has found one. */
    if (guest->owned->kind == OP_POD_SUB_AGENT && cc_pod_is_lifecycle_failed(pod) &&
        !op_pod_is_marked_for_restore(pod) && cc_pod_reason(pod) == CC_POD_REASON_SOURCE_CONFLICT) {
        next = annotate(CC_KEY_RESTORE, "true");
        next.record = OP_VM_ON_SNAPSHOT;
    }
    if (next.action != OP_DO_REBUILD || cc_pod_is_failed(pod) || !cc_pod_is_managed(pod) || !*guest->vm_name)
        return next;
    if (last_vm_of(view, pod) == OP_LAST_VM_SAVED)
        return NOTHING;
    if (!view->has_registry)
        return op_reclaim_has(view->record, guest->vm_name) && !op_pod_has_lost_guest(pod) ? NOTHING : next;
    if (guest->tag == OP_UNREAD)
        return (struct op_decision){.action = OP_DO_READ_TAG};
    return guest->tag == OP_PRESENT ? NOTHING : next;
}

/* An edit needs a new pod, but no new VM: the guest is hibernated, and resumes there. */
static struct op_decision carry_over(const struct op_view *view, const struct op_guest *guest) {
    const struct cc_pod *pod = guest->owned->pod;
    struct op_decision next = {.wait_ms = OP_REQUEUE_WAIT_MS, .notice = OP_NOTICE_REPLACING_POD};
    bool has_vanished = cc_pod_is_lifecycle_failed(pod) && last_vm_of(view, pod) == OP_LAST_VM_VANISHED;
    bool is_boot_unknown = cc_pod_reason(pod) == CC_POD_REASON_VM_UNKNOWN && !op_pod_has_vm(pod);

    /* A VM that has vanished never reports `hibernated`. Without the request its node starts what is left of it. */
    if (has_vanished && cc_pod_is_hibernating(pod) && !guest->hold.hibernates)
        next.action = OP_DO_RESUME;
    /* The node's attempt ends in a guest or in a failure. */
    if (has_vanished || is_boot_unknown || !cc_pod_may_hold_guest(pod) || cc_pod_has_id_of_lost_vm(pod))
        return next;
    next.record = OP_VM_ON_POD_GONE;
    if (op_guest_state_of(pod) != OP_GUEST_HIBERNATED) {
        next.action = OP_DO_HIBERNATE;
        next.guards = cc_pod_is_hibernating(pod) ? 0 : OP_IF_SET_UNCHANGED;
    } else if (!view->has_registry || guest->tag == OP_PRESENT) {
        next.action = OP_DO_RELEASE;
        next.guards = OP_IF_SET_UNCHANGED | OP_IF_POD_AGREES | OP_IF_POD_UNCHANGED;
    } else if (guest->tag == OP_UNREAD) {
        next.action = OP_DO_READ_TAG;
    }
    return next;
}

static struct op_decision converge(const struct op_view *view, const struct op_guest *guest, enum op_pod_edit edit) {
    const struct cc_pod *pod = guest->owned->pod;
    /* One that was judged without a node may have been bound since, and have a guest. */
    unsigned guards = op_guest_state_of(pod) == OP_GUEST_UNSCHEDULED ? OP_IF_POD_UNCHANGED : 0;

    /* A size rebuilds only a pod without a guest, and the cache may not show its VM yet. */
    if (edit == OP_EDIT_REBUILD && op_drift_of(view->set, guest->owned, NULL) != CC_DRIFT_VM)
        guards = OP_IF_POD_AGREES | OP_IF_POD_UNCHANGED;
    if (edit == OP_EDIT_REBUILD)
        return rebuild(view, guest, true, guards);
    if (edit == OP_EDIT_NEW_POD && op_pod_has_no_guest(pod))
        return rebuild(view, guest, true, guards | OP_IF_POD_AGREES);
    struct op_decision next = recover(view, guest);
    bool is_healthy = next.action == OP_DO_NOTHING && next.rebuild.action == OP_REBUILD_NOTHING;
    return edit == OP_EDIT_NEW_POD && is_healthy ? carry_over(view, guest) : next;
}

/* Its node has failed for that reason before the pod ever had a VM. */
static bool never_started(const struct op_view *view, const struct cc_pod *pod, enum cc_pod_reason reason) {
    return view->has_registry && cc_pod_is_lifecycle_failed(pod) && !op_pod_has_vm(pod) &&
           !cc_wall_is_set(pod->start_time) && cc_pod_reason(pod) == reason;
}

/* --- a guest that is to run --------------------------------------------------------------------------------------- */

static bool has_not_booted(const struct cc_pod *pod) {
    return cc_pod_defers_boot(pod) && !op_pod_has_vm(pod) && !op_pod_reports_hibernated(pod);
}

/* A guest that is being carried over completes its hibernation. One that is hibernated already would lose its memory to
 * an edit if it were resumed first. One whose first boot is deferred would never report a hibernation. */
static bool resumes_in_next_pod(const struct op_guest *guest, enum op_pod_edit edit) {
    const struct cc_pod *pod = guest->owned->pod;
    return cc_pod_is_managed(pod) && !has_not_booted(pod) &&
           (edit == OP_EDIT_NEW_POD || (edit == OP_EDIT_REBUILD && op_pod_reports_hibernated(pod)));
}

static struct op_decision run_main(const struct op_view *view, const struct op_guest *guest, enum op_pod_edit edit) {
    const struct cc_pod *pod = guest->owned->pod;

    if (*view->last_node && op_guest_state_of(pod) == OP_GUEST_RUNNING && !cc_pod_is_terminal(pod))
        return (struct op_decision){.action = OP_DO_FORGET_NODE};
    if (edit != OP_EDIT_IN_PLACE)
        return converge(view, guest, edit);
    if (cc_pod_is_terminal(pod))
        return (struct op_decision){.phase = OP_PHASE_FAILED, .notice = OP_NOTICE_MAIN_FAILED};
    return cc_pod_guest_is_ready(pod) ? NOTHING
                                      : (struct op_decision){.phase = OP_PHASE_PENDING, .wait_ms = OP_REQUEUE_WAIT_MS};
}

/* A hibernated guest needs no such protection: it outlasts its pod, and the create of the next one keeps it. */
static bool must_keep_guest(const struct op_view *view, const struct cc_pod *pod) {
    return view->refuses_new_guests && !op_pod_has_no_guest(pod) && op_pod_may_have_run(pod) &&
           !op_pod_reports_hibernated(pod);
}

static struct op_decision run(const struct op_view *view, const struct op_guest *guest, bool is_main) {
    const struct cc_pod *pod = guest->owned->pod;
    const struct cc_toolbox_spec *toolbox;
    enum op_pod_edit asked = op_edit_decide(view, guest).pod;
    enum op_pod_edit edit = asked == OP_EDIT_REBUILD && must_keep_guest(view, pod) ? OP_EDIT_IN_PLACE : asked;
    /* If a move has failed to hibernate it, a resume would let the node lift the failure and the move start over.
     * The request of an idle suspend is no move's, and its node refuses it while the guest is in use. Nor is a
     * deferred boot such a failure. */
    bool is_stuck = is_main && cc_pod_is_terminal(pod) && view->has_registry && op_is_off_target(view->set, pod) &&
                    !cc_pod_hibernates_if_idle(pod) && !has_not_booted(pod);
    bool is_to_resume = cc_pod_is_hibernating(pod) && !guest->hold.hibernates && !is_stuck;
    struct op_decision next = NOTHING;

    if (is_to_resume && !resumes_in_next_pod(guest, edit))
        return (struct op_decision){.action = OP_DO_RESUME, .record = OP_VM_ON_SNAPSHOT};
    /* The snapshot goes only when its VM runs again, at the generation that resumed it or later. */
    if (op_reclaim_has(view->record, guest->vm_name) && cc_pod_is_woken_at(pod, view->record->generation) &&
        !guest->keeps_snapshot && !view->has_main_failed)
        return (struct op_decision){.action = OP_DO_COLLECT, .record = OP_VM_ON_TAG_GONE};
    if (is_main)
        next = run_main(view, guest, edit);
    else if (view->is_main_ready && !guest->is_misplaced)
        next = op_is_in_spec(view->set, guest->owned, &toolbox) ? converge(view, guest, edit)
                                                                : (struct op_decision){.action = OP_DO_REMOVE};
    /* Its snapshot goes first, or the slot would return with that outdated memory. */
    if (next.action == OP_DO_REMOVE && guest->keeps_snapshot && op_reclaim_has(view->record, guest->vm_name) &&
        op_guest_state_of(pod) == OP_GUEST_RUNNING)
        next = (struct op_decision){.wait_ms = OP_REQUEUE_WAIT_MS};
    if (is_to_resume)
        next.record = OP_VM_ON_POD_GONE;
    if (edit != asked && next.notice == OP_NOTICE_NONE)
        next.notice = OP_NOTICE_EDIT_WAITS;
    return next;
}

/* --- a guest of a suspended set ----------------------------------------------------------------------------------- */

static struct op_decision hibernate(const struct op_view *view, const struct op_guest *guest) {
    const struct cc_pod *pod = guest->owned->pod;

    /* Without a registry a main may hibernate only on a node that the set has recorded. */
    if (!view->has_registry && guest->owned->kind == OP_POD_MAIN && cc_text_is_empty(pod->node_name))
        return NOTHING;
    /* It has a guest after all, and the suspend would wait for it for ever. */
    if (cc_pod_defers_boot(pod) && op_has_trace_of_guest(view, pod))
        return annotate(CC_KEY_DEFER_BOOT, NULL);
    /* Its node refuses the snapshot of another image, and so would never report it hibernated. */
    if ((never_started(view, pod, CC_POD_REASON_IMAGE_CONFLICT) || never_started(view, pod, CC_POD_REASON_ERROR) ||
         never_started(view, pod, CC_POD_REASON_OTHER_PLATFORM) || never_started(view, pod, CC_POD_REASON_DISK_FULL) ||
         never_started(view, pod, CC_POD_REASON_MEMORY_PRESSURE) ||
         never_started(view, pod, CC_POD_REASON_NOT_LOADED) ||
         (never_started(view, pod, CC_POD_REASON_SOURCE_UNAVAILABLE) && op_has_trace_of_guest(view, pod))) &&
        op_edit_decide(view, guest).pod == OP_EDIT_REBUILD)
        return rebuild(view, guest, true, OP_IF_POD_AGREES | OP_IF_POD_UNCHANGED);
    if (view->set->suspend || cc_pod_is_hibernating(pod))
        return (struct op_decision){.action = OP_DO_HIBERNATE};
    /* Without a new generation, only the order of the writes tells a node's report from that of the hibernate before.
     * So a pod that still says `hibernated` is asked once its node has responded to the resume. */
    if (op_pod_save_state(pod, 0) == OP_SAVE_REPORTED)
        return NOTHING;
    return (struct op_decision){.action = OP_DO_HIBERNATE, .guards = OP_IF_POD_UNCHANGED};
}

static struct op_decision finish_suspend(const struct op_view *view, const struct cc_pod *pod) {
    enum op_save_state save = op_save_state_of(view, pod);
    struct op_decision next = NOTHING;

    /* A Failed pod takes no capacity, and somebody may want to look at it. */
    if (op_view_releases(view) && op_guest_state_of(pod) != OP_GUEST_FAILED && save != OP_SAVE_PENDING)
        return (struct op_decision){.action = OP_DO_RELEASE};
    /* Its node is to stop trying. A node writes to the pod before each attempt, so a conflict shows one under way. */
    if (save == OP_SAVE_NO_VM && !cc_pod_defers_boot(pod)) {
        next = annotate(CC_KEY_DEFER_BOOT, "true");
        next.guards = OP_IF_POD_UNCHANGED;
    }
    return next;
}

/* --- the decision ------------------------------------------------------------------------------------------------- */

static struct op_decision create(const struct op_view *view, const struct op_guest *guest, bool is_main) {
    const struct cc_object_meta *set = &view->set->base.meta;
    bool is_suspended = cc_cocoonset_is_suspended(view->set);

    if (is_suspended ? !is_main || op_view_releases(view) || op_view_is_replacing(view)
                     : !is_main && !view->is_main_ready)
        return NOTHING;
    /* A set that is created from the output of `kubectl get` brings the history of the one before. */
    if (op_rebuild_entry_blocks(guest->rebuilds, set->generation) &&
        guest->rebuilds->last_deleted.ns >= set->creation.ns)
        return (struct op_decision){.phase = OP_PHASE_FAILED};
    return (struct op_decision){.action = OP_DO_CREATE,
                                .phase = is_main && !is_suspended ? op_transit_phase(view) : NULL};
}

static bool stops_for_reboot(const struct op_view *view, const struct cc_pod *main) {
    return view->reboot.stage == OP_REBOOT_STOPPING ||
           (view->reboot.stage == OP_REBOOT_SYNCING &&
            cc_text_equal(cc_pod_annotation(main, CC_KEY_SYNC_REQUEST), view->reboot.id));
}

static struct op_decision stop_for_reboot(const struct op_view *view, const struct op_guest *main) {
    if (op_guest_state_of(main->owned->pod) != OP_GUEST_UNSCHEDULED)
        return carry_over(view, main);
    return (struct op_decision){.action = OP_DO_DELETE,
                                .guards = OP_IF_SET_UNCHANGED | OP_IF_POD_AGREES | OP_IF_POD_UNCHANGED,
                                .record = OP_VM_ON_POD_GONE};
}

struct op_decision op_decide(const struct op_view *view, const struct op_guest *guest) {
    const struct cc_pod *pod = guest->owned->pod;
    enum op_guest_state state = op_guest_state_of(pod);
    bool is_main = guest->owned->kind == OP_POD_MAIN && !guest->is_misplaced;
    struct op_decision next;

    if (state == OP_GUEST_ABSENT)
        return create(view, guest, is_main);
    if (state == OP_GUEST_TERMINATING)
        return (struct op_decision){.wait_ms = OP_REQUEUE_WAIT_MS};
    if (cc_cocoonset_is_suspended(view->set))
        return view->is_saved ? finish_suspend(view, pod) : hibernate(view, guest);
    if (is_main && stops_for_reboot(view, pod))
        return stop_for_reboot(view, guest);
    if (!is_main || !view->has_registry || cc_pod_is_terminal(pod))
        return run(view, guest, is_main);
    if (op_decide_transit(view, guest, op_edit_decide(view, guest).pod, &next))
        return next;
    next = run(view, guest, true);
    if (op_wake_state_of(view->set->status.phase, view->last_node, pod) == OP_WAKE_CONFIRM)
        next.guards |= OP_IF_POD_AGREES;
    return next;
}

/* --- what does not wait for the spec ------------------------------------------------------------------------------ */

/* A node clears the id after the save, and may be cut off before it can report `hibernated`. */
static bool has_left_its_vm(const struct op_view *view, const struct cc_pod *pod) {
    return listed_guest(view, pod) && !op_pod_may_have_run(pod) && last_vm_of(view, pod) != OP_LAST_VM_VANISHED;
}

/* The node hibernates an evicted guest, and waits until it is recorded: with a registry for a limited time, because the
 * tag alone is enough to resume from. Without one, a guest that was recorded and then not saved would keep its next pod
 * waiting for a snapshot. */
static struct op_decision evict(const struct op_view *view, const struct op_guest *guest) {
    const struct cc_pod *pod = guest->owned->pod;
    bool is_discarded = cc_pod_is_discarded_by_eviction(pod),
         is_saved = !is_discarded && (op_pod_reports_hibernated(pod) || has_left_its_vm(view, pod));
    /* The snapshot of a hibernate that has begun may not name the eviction, so only the status can say that it is the
     * guest's last state. The record lets the pod go, and therefore waits for that hibernate, unless its VM is gone. */
    bool is_saving = cc_pod_is_hibernating(pod) && !cc_pod_has_id_of_lost_vm(pod) &&
                     cc_text_equal(cc_pod_annotation(pod, CC_KEY_LIFECYCLE_STATE), CC_STATE_HIBERNATING);
    bool is_to_record = !cc_flag_is_set(&pod->base.meta.annotations, CC_KEY_EVICTION_RECORDED) && *guest->vm_name &&
                        cc_os_can_hibernate(cc_pod_annotation(pod, CC_KEY_OS)) &&
                        (view->has_registry ? !is_saving : is_saved);

    if (!is_discarded && !cc_pod_is_hibernated_by_eviction(pod))
        return NOTHING;
    /* This is how a user gives up a guest whose eviction cannot finish. One that is saved holds nothing up, also if
     * the cache does not show that yet. */
    if (cc_text_equal(view->set->disruption_policy, CC_DISRUPTION_DISCARD) && !(is_saved && is_to_record)) {
        struct op_decision next = annotate(CC_KEY_DISRUPTION_POLICY, CC_DISRUPTION_DISCARD);
        next.guards = OP_IF_POD_UNCHANGED;
        return is_discarded ? NOTHING : next;
    }
    if (is_discarded)
        return annotate(CC_KEY_DISRUPTION_POLICY, CC_DISRUPTION_HIBERNATE);
    if (!is_to_record)
        return (struct op_decision){.notice = OP_NOTICE_EVICTING};
    return (struct op_decision){.action = OP_DO_ALLOW_EVICTION,
                                .guards = OP_IF_SET_UNCHANGED,
                                .record = OP_VM_ON_POD_GONE,
                                .notice = OP_NOTICE_EVICTING};
}

/* Left on a pod that has a VM, the annotation would discard the snapshot of its next hibernation. */
static struct op_decision discard(const struct cc_pod *pod) {
    struct op_decision next = annotate(CC_KEY_DISCARD_SNAPSHOT, NULL);
    next.guards = OP_IF_POD_AGREES;
    next.notice = OP_NOTICE_DISCARD_IGNORED;
    if (op_last_vm_of(pod, NULL) == OP_LAST_VM_PRESENT)
        return next;
    return (struct op_decision){
        .action = OP_DO_DELETE, .guards = OP_IF_POD_AGREES | OP_IF_POD_UNCHANGED, .record = OP_VM_ON_DISCARD};
}

/* Without a registry a main is pinned to the node of its local snapshot, whatever the spec says. With one, the
 * migration of a set that is not suspended replaces a wrong pin itself. */
static bool has_outdated_pin(const struct op_view *view, const struct cc_pod *main) {
    if (!view->has_registry && *view->last_node)
        return false;
    if (!cc_text_is_empty(view->set->node_name) && main->required_hostname_count == 0)
        return true;
    return (!view->has_registry || cc_cocoonset_is_suspended(view->set)) && op_is_pinned_elsewhere(view->set, main);
}

/* A running pod may lack the CPU class of the spec, but an unscheduled pod must have it. It must also have the node
 * selector for the firewall, or the domain list could not be confirmed while the pod waits. */
static bool would_be_placed_otherwise(const struct op_view *view, const struct op_guest *guest) {
    const struct op_owned_pod *owned = guest->owned;
    const struct cc_toolbox_spec *toolbox;
    bool lacks_class = !cc_text_is_empty(view->set->snapshot_class) &&
                       !*cc_strmap_text(&owned->pod->node_selector, CC_KEY_SNAPSHOT_CPU_CLASS);
    bool lacks_firewall = view->set->confirms_egress && !cc_text_is_empty(view->set->egress) &&
                          cc_pod_is_managed(owned->pod) &&
                          !cc_strmap_has(&owned->pod->node_selector, CC_KEY_GUEST_FIREWALL);
    return op_is_in_spec(view->set, owned, &toolbox) &&
           (lacks_class || lacks_firewall || op_edit_decide(view, guest).pod != OP_EDIT_IN_PLACE ||
            (owned->kind == OP_POD_MAIN && has_outdated_pin(view, owned->pod)));
}

struct op_decision op_decide_urgent(const struct op_view *view, const struct op_guest *guest) {
    const struct cc_pod *pod = guest->owned->pod;
    enum op_guest_state state = op_guest_state_of(pod);

    if (state == OP_GUEST_TERMINATING)
        return evict(view, guest);
    if (state == OP_GUEST_ABSENT || !view->set->has_spec)
        return NOTHING;
    if (cc_flag_is_set(&pod->base.meta.annotations, CC_KEY_DISCARD_SNAPSHOT) && *guest->vm_name)
        return discard(pod);
    if (state == OP_GUEST_UNSCHEDULED && op_view_is_replacing(view) && cc_pod_is_managed(pod))
        return (struct op_decision){.action = OP_DO_DELETE, .guards = OP_IF_POD_AGREES | OP_IF_POD_UNCHANGED};
    /* The budget is new with each edit. It bounds the deletes when an admission webhook changes every new pod. */
    if (state == OP_GUEST_UNSCHEDULED && would_be_placed_otherwise(view, guest))
        return rebuild(view, guest, true, OP_IF_POD_AGREES | OP_IF_POD_UNCHANGED);
    /* The snapshot has arrived after the pod was created. Only the next create applies the edit of the image to it. */
    if (state != OP_GUEST_FAILED && never_started(view, pod, CC_POD_REASON_IMAGE_CONFLICT) &&
        !*cc_pod_annotation(pod, CC_KEY_RESUME_FROM))
        return rebuild(view, guest, true, OP_IF_POD_AGREES | OP_IF_POD_UNCHANGED);
    /* A suspend also records a VM that has never been created. */
    if (state == OP_GUEST_STARTING && cc_pod_is_lifecycle_failed(pod) && !op_pod_has_vm(pod) &&
        (cc_pod_may_hold_guest(pod) ||
         (op_reclaim_has(view->record, guest->vm_name) && op_has_trace_of_guest(view, pod))))
        return (struct op_decision){.notice = OP_NOTICE_RESTORE_FAILED};
    return NOTHING;
}
