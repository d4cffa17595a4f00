#include "plan/transit.h"

#include "base/text.h"
#include "meta/idle.h"
#include "meta/vm_spec.h"
#include "plan/status.h"

enum op_wake_state op_wake_state_of(const char *phase, const char *hint, const struct cc_pod *main) {
    bool has_hint = !cc_text_is_empty(hint);
    bool asleep = main && cc_pod_is_hibernating(main);
    bool unfinished = main && has_hint && op_pod_is_marked_for_restore(main) && !asleep;
    bool waking = cc_text_equal(phase, OP_PHASE_WAKING) || unfinished;
    bool suspended = cc_text_equal(phase, OP_PHASE_SUSPENDED);
    bool suspending = cc_text_equal(phase, OP_PHASE_SUSPENDING) && has_hint;
    if (!waking && !suspended && !suspending)
        return OP_WAKE_PASS_ON;
    if (!main)
        return OP_WAKE_RESTORE;
    /* A main that is asked to sleep wakes in place, or stays asleep for its CocoonHibernation: waiting for it here
     * would prevent both. */
    if (waking && !asleep)
        return cc_pod_vm_is_live(main) ? OP_WAKE_LIVE : OP_WAKE_RESTORING;
    if (!waking && has_hint && !cc_pod_is_failed(main))
        return OP_WAKE_CONFIRM;
    return OP_WAKE_PASS_ON;
}

const char *op_transit_phase(const struct op_view *view) {
    if (!view->has_registry)
        return NULL;
    if (!cc_text_is_empty(view->set->node_name) || op_view_phase_is(view, OP_PHASE_MIGRATING))
        return OP_PHASE_MIGRATING;
    return op_wake_state_of(view->set->status.phase, view->last_node, NULL) == OP_WAKE_RESTORE ? OP_PHASE_WAKING : NULL;
}

static bool may_be_moving(const struct op_view *view, const struct op_guest *main, enum op_pod_edit edit) {
    const struct cc_pod *pod = main->owned->pod;
    if (main->hold.is_unfinished || op_is_off_target(view->set, pod))
        return !main->hold.is_unfinished;
    /* If it hibernates for an edit of its pod, resuming it in place would start that over, again and again. */
    return op_view_phase_is(view, OP_PHASE_MIGRATING) && !(cc_pod_is_hibernating(pod) && edit == OP_EDIT_NEW_POD);
}

/* A tag alone does not show that the VM is gone: it may be of an earlier hibernate, and a node that fails to remove the
 * VM deletes it again. Only for a node that reports no state at all does it have to do. */
static bool leave_node(const struct op_view *view, const struct op_guest *main, struct op_decision *ret) {
    const struct cc_pod *pod = main->owned->pod;
    enum op_guest_state state = op_guest_state_of(pod);
    bool is_migrating = op_view_phase_is(view, OP_PHASE_MIGRATING);
    bool is_silent = !*cc_pod_annotation(pod, CC_KEY_LIFECYCLE_STATE);

    if (main->tag == OP_ABSENT) {
        /* The phase tells this hibernate from a suspend's, and its tag from an older one. */
        ret->action = OP_DO_HIBERNATE;
        ret->guards = OP_IF_PHASE_STORED;
        ret->record = OP_VM_ON_SNAPSHOT;
    } else if (state == OP_GUEST_RUNNING && !main->keeps_snapshot) {
        ret->action = OP_DO_COLLECT;
    } else if (state == OP_GUEST_HIBERNATED || (state == OP_GUEST_HIBERNATING && is_migrating && is_silent)) {
        ret->action = OP_DO_RELEASE;
        ret->guards = OP_IF_POD_AGREES | OP_IF_POD_UNCHANGED;
    }
    return ret->action != OP_DO_NOTHING ||
           (state == OP_GUEST_HIBERNATING && is_migrating && !cc_pod_hibernates_if_idle(pod));
}

static bool move(const struct op_view *view, const struct op_guest *main, struct op_decision *ret) {
    const struct cc_pod *pod = main->owned->pod;

    *ret = (struct op_decision){.phase = OP_PHASE_MIGRATING, .wait_ms = OP_REQUEUE_WAIT_MS};
    if (main->tag == OP_UNREAD) {
        ret->action = OP_DO_READ_TAG;
        return true;
    }
    if (op_is_off_target(view->set, pod))
        return leave_node(view, main, ret);
    if (op_guest_state_of(pod) == OP_GUEST_RUNNING) {
        ret->action = OP_DO_COLLECT;
        return main->tag == OP_PRESENT && !main->keeps_snapshot;
    }
    /* A failed restore ends the phase, and an older operator that began the move has recorded nothing. */
    ret->record = OP_VM_ON_SNAPSHOT;
    ret->action = cc_pod_is_hibernating(pod) ? OP_DO_RESUME : OP_DO_NOTHING;
    ret->notice = cc_pod_unschedulable(pod) ? OP_NOTICE_NO_CAPACITY : OP_NOTICE_NONE;
    return main->tag == OP_PRESENT;
}

bool op_decide_transit(const struct op_view *view, const struct op_guest *main, enum op_pod_edit edit,
                       struct op_decision *ret) {
    const struct cc_pod *pod = main->owned->pod;

    *ret = (struct op_decision){.action = OP_DO_DELETE, .guards = OP_IF_POD_AGREES | OP_IF_POD_UNCHANGED};
    if (op_is_pinned_elsewhere(view->set, pod) || (may_be_moving(view, main, edit) && move(view, main, ret)))
        return true;
    enum op_wake_state wake = op_wake_state_of(view->set->status.phase, view->last_node, pod);
    *ret = (struct op_decision){.phase = OP_PHASE_WAKING, .wait_ms = OP_REQUEUE_WAIT_MS};
    if (wake == OP_WAKE_RESTORING)
        ret->notice = cc_pod_unschedulable(pod) ? OP_NOTICE_NO_CAPACITY : OP_NOTICE_NONE;
    else if (main->tag != OP_ABSENT && !main->keeps_snapshot)
        ret->action = OP_DO_COLLECT;
    else
        *ret = (struct op_decision){.action = OP_DO_FORGET_NODE,
                                    .record = main->keeps_snapshot ? OP_VM_ON_SNAPSHOT : OP_VM_NO_CHANGE,
                                    .wait_ms = OP_REQUEUE_WRITE_MS,
                                    .notice = *view->last_node ? OP_NOTICE_WOKEN : OP_NOTICE_NONE};
    /* Left in the record, it would be collected a second time. */
    if (ret->action == OP_DO_COLLECT && cc_pod_is_woken_at(pod, view->record->generation))
        ret->record = OP_VM_ON_TAG_GONE;
    return wake == OP_WAKE_RESTORING || wake == OP_WAKE_LIVE;
}
