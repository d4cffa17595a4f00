#include "hosts/fit.h"

#include "base/json.h"
#include "base/text.h"
#include "meta/host_fitness.h"

/* Kubernetes' own taints stand for a cordon or a Node that is not Ready. */
static bool is_closed(const json_t *node) {
    const json_t *taint;
    size_t i;

    json_array_foreach (cc_json_path(node, "spec", "taints", NULL), i, taint) {
        const char *key = cc_text_or(cc_json_text(taint, "key"), "");
        if (cc_text_starts_with(key, "node.kubernetes.io/") || cc_text_equal(key, CC_KEY_HOST_NOT_READY))
            return true;
    }
    return false;
}

bool op_fit_needs_another_host(const struct cc_fit *fit, const json_t *pod) {
    return cc_fit_suits(fit, pod) && (!cc_fit_has_capacity(fit, pod) || (fit->guest_count > 0 && is_closed(fit->node)));
}
