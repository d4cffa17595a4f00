#include "plan/view.h"

#include "api/cocoonhibernation.h"
#include "base/text.h"
#include "guest/reclaim.h"
#include "meta/pod_reason.h"
#include "plan/status.h"

struct op_hold op_hold_of(const struct cc_object_list *hibernations, const char *pod_name) {
    struct op_hold hold = {0};
    for (size_t i = 0; i < hibernations->count; i++) {
        const struct cc_cocoonhibernation *one = cc_cocoonhibernation_of(hibernations->items[i]);
        if (!cc_text_equal(one->pod_name, pod_name))
            continue;
        hold.hibernates |= cc_text_equal(one->desire, "Hibernate") || cc_text_equal(one->phase, "Hibernating");
        hold.is_waking |= cc_text_equal(one->phase, "Waking");
        /* Hibernated is reached only once the push is confirmed. */
        hold.has_snapshot |= hold.is_waking || cc_text_equal(one->phase, "Hibernated");
        hold.may_have_snapshot |= !cc_text_equal(one->phase, "Active");
        hold.is_unfinished |= hold.may_have_snapshot || !cc_text_equal(one->desire, "Wake") ||
                              one->observed_generation < one->base.meta.generation;
    }
    return hold;
}

bool op_view_phase_is(const struct op_view *view, const char *phase) {
    return cc_text_equal(view->set->status.phase, phase);
}

bool op_view_releases(const struct op_view *view) {
    return view->has_registry && cc_text_equal(view->set->hibernate_policy, "release");
}

bool op_is_off_target(const struct cc_cocoonset *set, const struct cc_pod *main) {
    return main && !cc_text_is_empty(set->node_name) && !cc_text_is_empty(main->node_name) &&
           !cc_text_equal(set->node_name, main->node_name);
}

bool op_is_pinned_elsewhere(const struct cc_cocoonset *set, const struct cc_pod *main) {
    if (!cc_text_is_empty(main->node_name))
        return false;
    for (size_t i = 0; i < main->required_hostname_count; i++) {
        const struct cc_strlist *hosts = &main->required_hostnames[i];
        /* A pin of ours names one node. A choice of several is the cluster's, and the next pod would have it as well.
         */
        if (hosts->count == 1 && !cc_text_equal(hosts->items[0], cc_text_or(set->node_name, "")))
            return true;
    }
    return false;
}

bool op_view_is_replacing(const struct op_view *view) {
    return cc_text_equal(view->set->restore_status.phase, CC_RESTORE_REPLACING);
}

bool op_has_trace_of_guest(const struct op_view *view, const struct cc_pod *pod) {
    const struct cc_strmap *annotations = &pod->base.meta.annotations;
    /* The node that last had the guest looks for its snapshot before it fetches anything. */
    bool may_be_elsewhere =
        op_classify_one(pod).kind == OP_POD_MAIN && *view->last_node && !cc_text_equal(view->last_node, pod->node_name);

    if (op_pod_has_vm(pod) || cc_wall_is_set(pod->start_time))
        return true;
    /* A rollback records a guest before it writes the tag, and the pod must not boot in between. */
    if (op_view_is_replacing(view) && cc_pod_defers_boot(pod))
        return false;
    return cc_strmap_has(annotations, CC_KEY_RESTORE) || cc_strmap_has(annotations, CC_KEY_EXPECTS_SNAPSHOT) ||
           may_be_elsewhere || op_reclaim_needs_restore(view->record, cc_pod_annotation(pod, CC_KEY_VM_NAME)) ||
           !view->guests->items || op_guests_find(view->guests, pod->base.meta.name);
}

bool op_vm_was_never_created(const struct op_view *view, const struct cc_pod *pod) {
    struct cc_lifecycle lifecycle;

    if (!*cc_pod_annotation(pod, CC_KEY_VM_NAME) || op_has_trace_of_guest(view, pod))
        return false;
    if (cc_text_is_empty(pod->node_name))
        return cc_pod_unschedulable(pod) != NULL;
    cc_lifecycle_parse(&pod->base.meta.annotations, &lifecycle);
    enum cc_pod_reason reason = cc_pod_reason(pod);
    if (cc_pod_defers_boot(pod) && (cc_text_is_empty(lifecycle.state) || reason == CC_POD_REASON_BOOT_DEFERRED))
        return true;
    /* A retry may begin before the node sees the request, and the phase must not follow it. A success has a VM id. */
    bool is_retry = cc_text_equal(lifecycle.state, CC_STATE_CREATING) && op_view_phase_is(view, OP_PHASE_SUSPENDED);
    bool is_refused = reason == CC_POD_REASON_SOURCE_UNAVAILABLE || reason == CC_POD_REASON_DISK_FULL ||
                      reason == CC_POD_REASON_MEMORY_PRESSURE;
    return (cc_pod_is_lifecycle_failed(pod) || is_retry) && is_refused &&
           lifecycle.observed_generation >= view->set->base.meta.generation;
}

/* Its guest is still in the snapshot that it was to resume from, and a node that gets the pod leaves it there. */
static bool is_resume_cancelled(const struct op_view *view, const struct cc_pod *pod) {
    return view->has_registry && op_guest_state_of(pod) == OP_GUEST_UNSCHEDULED && cc_pod_unschedulable(pod) &&
           cc_pod_is_hibernating(pod) && op_pod_is_marked_for_restore(pod);
}

enum op_save_state op_save_state_of(const struct op_view *view, const struct cc_pod *pod) {
    enum op_save_state state = op_pod_save_state(pod, view->set->base.meta.generation);
    if (state == OP_SAVE_REPORTED && !view->set->suspend && !cc_pod_is_hibernating(pod))
        return OP_SAVE_PENDING;
    if (state == OP_SAVE_PENDING && is_resume_cancelled(view, pod))
        return OP_SAVE_REPORTED;
    return state == OP_SAVE_PENDING && op_vm_was_never_created(view, pod) ? OP_SAVE_NO_VM : state;
}
