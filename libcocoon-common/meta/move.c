#include "meta/move.h"

#include "api/conditions.h"
#include "base/text.h"
#include "meta/vm_spec.h"

const char *cc_pod_move_target(const struct cc_pod *pod) {
    const char *node = cc_pod_annotation(pod, CC_KEY_MOVE_TO);
    bool is_requested = cc_pod_is_hibernating(pod) && !cc_object_is_deleting(&pod->base.meta);

    return is_requested && cc_name_is_dns1123_subdomain(node) ? node : NULL;
}

bool cc_pod_is_drained(const struct cc_pod *pod) {
    const struct cc_condition *cause = cc_condition_find(pod->conditions, pod->condition_count, "DisruptionTarget");

    return cause && cc_text_equal(cause->reason, "EvictionByEvictionAPI") && cc_pod_is_hibernated_by_eviction(pod) &&
           !cc_pod_is_hibernating(pod);
}
