/* What a pod's status and annotations say about its VM. Also the two snapshot
 * decisions. */
#include "api/enums.h"
#include "base/text.h"
#include "meta/pod_reason.h"
#include "meta/vm_name.h"
#include "meta/vm_spec.h"

static const struct cc_strmap *annotations_of(const struct cc_pod *pod) {
    return &pod->base.meta.annotations;
}

bool cc_pod_is_ready(const struct cc_pod *pod) {
    const struct cc_condition *ready = cc_condition_find(pod->conditions, pod->condition_count, "Ready");

    return ready && cc_text_equal(ready->status, "True");
}

bool cc_pod_is_failed(const struct cc_pod *pod) {
    return cc_text_equal(pod->phase, "Failed");
}

bool cc_pod_is_lifecycle_failed(const struct cc_pod *pod) {
    return cc_text_equal(cc_strmap_text(annotations_of(pod), CC_KEY_LIFECYCLE_STATE), CC_STATE_FAILED);
}

bool cc_pod_is_terminal(const struct cc_pod *pod) {
    return cc_pod_is_lifecycle_failed(pod) || cc_pod_is_failed(pod);
}

bool cc_pod_container_is_running(const struct cc_pod *pod) {
    for (size_t i = 0; i < pod->container_status_count; i++) {
        if (pod->container_statuses[i].state == CC_STATE_RUNNING)
            return true;
    }
    return false;
}

bool cc_pod_vm_is_live(const struct cc_pod *pod) {
    /* Both halves: a container can be shown as running before its snapshot is even pulled. */
    return cc_pod_container_is_running(pod) && *cc_strmap_text(annotations_of(pod), CC_KEY_VM_ID);
}

bool cc_pod_may_hold_guest(const struct cc_pod *pod) {
    const struct cc_strmap *annotations = annotations_of(pod);
    bool is_vm_unknown = cc_pod_reason(pod) == CC_POD_REASON_VM_UNKNOWN;

    if (cc_pod_is_failed(pod))
        return false;
    /* A node sets the start time with the pod's first VM and keeps it through hibernation: it is the only trace that a
     * failed wake leaves on the pod. */
    return *cc_strmap_text(annotations, CC_KEY_VM_ID) || is_vm_unknown || cc_pod_is_hibernating(pod) ||
           cc_flag_is_set(annotations, CC_KEY_RESTORE) || cc_wall_is_set(pod->start_time);
}

bool cc_pod_fails_over(const struct cc_pod *pod) {
    return cc_pod_is_checkpointed(pod) ||
           (cc_flag_is_set(annotations_of(pod), CC_KEY_FAILS_OVER) && !cc_text_is_empty(cc_owner_set(&pod->base.meta)));
}

bool cc_pod_is_checkpointed(const struct cc_pod *pod) {
    return cc_flag_is_set(annotations_of(pod), CC_KEY_CHECKPOINTED);
}

bool cc_pod_is_hibernating(const struct cc_pod *pod) {
    return cc_flag_is_set(annotations_of(pod), CC_KEY_HIBERNATE);
}

static bool is_disrupted_under(const struct cc_pod *pod, const char *policy) {
    const struct cc_condition *target = cc_condition_find(pod->conditions, pod->condition_count, "DisruptionTarget");

    return cc_object_is_deleting(&pod->base.meta) && target && cc_text_equal(target->status, "True") &&
           cc_pod_is_managed(pod) &&
           cc_text_equal(cc_strmap_text(annotations_of(pod), CC_KEY_DISRUPTION_POLICY), policy);
}

bool cc_pod_is_hibernated_by_eviction(const struct cc_pod *pod) {
    return is_disrupted_under(pod, CC_DISRUPTION_HIBERNATE);
}

bool cc_pod_is_discarded_by_eviction(const struct cc_pod *pod) {
    return is_disrupted_under(pod, CC_DISRUPTION_DISCARD);
}

bool cc_pod_defers_boot(const struct cc_pod *pod) {
    return cc_pod_is_hibernating(pod) && cc_flag_is_set(annotations_of(pod), CC_KEY_DEFER_BOOT);
}

bool cc_pod_is_managed(const struct cc_pod *pod) {
    return cc_flag_is_set(annotations_of(pod), CC_KEY_MANAGED);
}

bool cc_pod_is_woken_at(const struct cc_pod *pod, int64_t generation) {
    struct cc_lifecycle lifecycle;

    cc_lifecycle_parse(annotations_of(pod), &lifecycle);
    return !cc_pod_is_hibernating(pod) && cc_pod_vm_is_live(pod) && cc_text_equal(lifecycle.state, CC_STATE_READY) &&
           lifecycle.observed_generation >= generation;
}

const char *cc_pod_unschedulable(const struct cc_pod *pod) {
    const struct cc_condition *scheduled = cc_condition_find(pod->conditions, pod->condition_count, "PodScheduled");

    if (!scheduled || !cc_text_equal(scheduled->status, "False") || !cc_text_equal(scheduled->reason, "Unschedulable"))
        return NULL;
    return cc_text_is_empty(scheduled->message) ? NULL : scheduled->message;
}

const char *cc_pod_snapshot_policy(const char *set_policy) {
    return cc_text_equal(set_policy, CC_SAVE_UNTIL_DELETED) ? CC_SAVE_NEVER
                                                            : cc_enum_default(CC_ENUM_SNAPSHOT_POLICY, set_policy);
}

bool cc_should_keep_discarded(const char *set_policy, enum cc_role role) {
    if (cc_text_equal(set_policy, CC_SAVE_NEVER))
        return false;
    return !cc_text_equal(set_policy, CC_SAVE_MAIN_ONLY) || role == CC_ROLE_IS_MAIN;
}

bool cc_should_snapshot(const char *policy, enum cc_role role) {
    return cc_should_keep_discarded(cc_pod_snapshot_policy(policy), role);
}

bool cc_should_keep_latest(const struct cc_cocoonset *set, const char *vm_name) {
    if (cc_text_equal(cc_pod_snapshot_policy(set->snapshot_policy), CC_SAVE_NEVER))
        return false;
    if (!cc_text_equal(set->snapshot_policy, CC_SAVE_MAIN_ONLY))
        return true;
    return cc_agent_slot_of_any_form(set->base.meta.namespace, set->base.meta.name, vm_name) == 0;
}
