#include "hosts/fit.h"

#include "base/text.h"
#include "meta/host_fitness.h"
#include "meta/memory_pressure.h"

/* Kubernetes' own taints stand for a cordon or a Node that is not Ready. */
static bool is_closed(const struct cc_node *node) {
    for (size_t i = 0; i < node->taint_count; i++)
        if (cc_text_starts_with(node->taints[i].key, "node.kubernetes.io/") ||
            cc_text_equal(node->taints[i].key, CC_KEY_HOST_NOT_READY) ||
            cc_text_equal(node->taints[i].key, CC_KEY_MEMORY_PRESSURE))
            return true;
    return false;
}

bool op_fit_needs_another_host(const struct cc_fit *fit, const json_t *pod) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_need need = cc_need_of_pod(pod, NULL, &arena);
    unsigned obstacles = cc_fit_obstacles(fit, &need);

    return !(obstacles & CC_FIT_UNSUITED) &&
           ((obstacles & CC_FIT_FULL) || (fit->guest_count > 0 && is_closed(fit->node)));
}
