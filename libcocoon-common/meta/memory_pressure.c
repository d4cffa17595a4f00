#include "meta/memory_pressure.h"

#include "base/text.h"
#include "meta/guest_size.h"
#include "meta/keys.h"
#include "meta/vm_spec.h"

bool cc_node_has_memory_pressure(const struct cc_node *node) {
    const struct cc_condition *pressure =
        cc_condition_find(node->conditions, node->condition_count, CC_NODE_CONDITION_MEMORY_PRESSURE);

    return pressure && cc_text_equal(pressure->status, "True");
}

bool cc_pod_is_paused_for_memory(const struct cc_pod *pod) {
    const struct cc_condition *ready = cc_condition_find(pod->conditions, pod->condition_count, "Ready");

    return ready && cc_text_equal(ready->reason, CC_REASON_MEMORY_PRESSURE);
}

const char *cc_pod_eviction_request(const struct cc_pod *pod) {
    const struct cc_condition *request =
        cc_condition_find(pod->conditions, pod->condition_count, CC_CONDITION_EVICTION_REQUESTED);

    return request && cc_text_equal(request->status, "True") ? request->reason : NULL;
}

bool cc_pod_may_be_evicted_for_memory(const struct cc_pod *pod, bool is_above_request) {
    const char *policy = cc_pod_annotation(pod, CC_KEY_DISRUPTION_POLICY);

    if (!cc_pod_is_managed(pod) || cc_flag_is_set(&pod->base.meta.labels, CC_KEY_REFUSES_EVICTION))
        return false;
    return cc_text_equal(policy, CC_DISRUPTION_HIBERNATE) ||
           (is_above_request && cc_text_equal(policy, CC_DISRUPTION_DISCARD));
}

int64_t cc_pod_memory_request(const struct cc_pod *pod) {
    const struct cc_container *container = cc_pod_agent_container(pod);
    const char *request = cc_resource_get(&pod->resources.requests, "memory");

    if (!request && container)
        request = cc_resource_get(&container->resources.requests, "memory");
    if (!request && container)
        request = cc_resource_get(&container->resources.limits, "memory");
    return cc_resource_units(request);
}
