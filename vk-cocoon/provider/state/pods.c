#include "provider/state/pods.h"

#include "base/alloc.h"
#include "base/text.h"
#include "meta/pod_reason.h"

const char *vk_phase_name(enum vk_phase phase) {
    static const char *const names[VK_PHASE_COUNT] = {
        [VK_PHASE_NONE] = "",
        [VK_PHASE_CREATING] = CC_STATE_CREATING,
        [VK_PHASE_READY] = CC_STATE_READY,
        [VK_PHASE_HIBERNATING] = CC_STATE_HIBERNATING,
        [VK_PHASE_HIBERNATED] = CC_STATE_HIBERNATED,
        [VK_PHASE_FAILED_OPERATION] = CC_STATE_FAILED,
        [VK_PHASE_FAILED_VM] = CC_STATE_FAILED,
        [VK_PHASE_FAILED_SETUP] = CC_STATE_FAILED,
    };

    return names[phase];
}

const char *vk_setup_mark(enum vk_setup setup) {
    static const char *const marks[VK_SETUP_COUNT] = {
        [VK_SETUP_PENDING] = "running", [VK_SETUP_FAILED] = "failed", [VK_SETUP_DONE] = "done"};

    return marks[setup];
}

enum vk_phase vk_pod_phase(const struct cc_pod *pod) {
    enum cc_pod_reason reason = cc_pod_reason(pod);
    enum vk_phase phase = VK_PHASE_FAILED_OPERATION;

    while (phase != VK_PHASE_NONE &&
           !cc_text_equal(cc_pod_annotation(pod, CC_KEY_LIFECYCLE_STATE), vk_phase_name(phase)))
        phase--;
    if (phase == VK_PHASE_FAILED_OPERATION &&
        (reason == CC_POD_REASON_NO_LEASE || reason == CC_POD_REASON_SNAPSHOT_UNKNOWN ||
         cc_text_equal(cc_pod_annotation(pod, CC_KEY_POST_CLONE_STATE), vk_setup_mark(VK_SETUP_FAILED))))
        return VK_PHASE_FAILED_SETUP;
    return phase;
}

bool vk_pod_has_id(const struct cc_pod *pod) {
    return !cc_text_is_empty(cc_pod_annotation(pod, CC_KEY_VM_ID));
}

bool vk_pod_has_run(const struct cc_pod *pod) {
    enum vk_phase phase = vk_pod_phase(pod);

    return cc_wall_is_set(pod->start_time) || phase == VK_PHASE_HIBERNATED || phase == VK_PHASE_HIBERNATING;
}

bool vk_pod_is_untouched(const struct cc_pod *pod) {
    return cc_text_is_empty(cc_pod_annotation(pod, CC_KEY_LIFECYCLE_STATE)) && !vk_pod_has_id(pod) &&
           (!vk_pod_has_run(pod) || vk_pod_is_over(pod));
}

bool vk_pod_is_over(const struct cc_pod *pod) {
    return pod && (cc_text_equal(pod->phase, "Failed") || cc_text_equal(pod->phase, "Succeeded"));
}

bool vk_pod_is_evicted(const struct cc_pod *pod) {
    return cc_pod_is_hibernated_by_eviction(pod) &&
           !cc_flag_is_set(&pod->base.meta.annotations, CC_KEY_DISCARD_SNAPSHOT);
}

bool vk_pod_has_source(const struct cc_pod *pod) {
    char *directory cc_cleanup(cc_free_p) = cc_text_trim(cc_pod_annotation(pod, CC_KEY_CLONE_FROM_DIR));

    return *directory || !cc_text_is_empty(cc_pod_annotation(pod, CC_KEY_FORK_FROM));
}

int vk_cpu_class_check(const struct cc_pod *pod, const char *own_class, const char *node_name, struct cc_err *err) {
    const char *requested = cc_strmap_text(&pod->node_selector, CC_KEY_SNAPSHOT_CPU_CLASS);
    const struct cc_object_meta *meta = &pod->base.meta;

    /* A finished pod has no VM to resume: it must not keep the node away. */
    if (vk_pod_is_over(pod) || cc_text_is_empty(requested))
        return 0;
    if (cc_text_is_empty(own_class))
        return cc_err_set(err, CC_INVALID, "pod %s/%s needs snapshot CPU class %s but node %s is unclassified",
                          meta->namespace, meta->name, requested, node_name);
    if (!cc_text_equal(requested, own_class))
        return cc_err_set(err, CC_INVALID, "pod %s/%s needs snapshot CPU class %s but node %s has class %s",
                          meta->namespace, meta->name, requested, node_name, own_class);
    return 0;
}
