#include "hibernation/announce.h"

#include "base/json.h"
#include "base/text.h"

void op_hibernation_declare_metrics(struct op_hibernation *controller, struct cc_metrics *metrics) {
    static const char *const labels[] = {"result", NULL};
    static const double bounds[] = {10, 30, 60, 180, 600, 1800};
    controller->hibernate_seconds =
        cc_metrics_histogram(metrics, "cocoon_operator_hibernate_phase_duration_seconds",
                             "Time that a CocoonHibernation spent in phase Hibernating, by result (ok, timeout).",
                             labels, bounds, CC_ARRAY_LENGTH(bounds));
    controller->wake_seconds =
        cc_metrics_histogram(metrics, "cocoon_operator_wake_phase_duration_seconds",
                             "Time that a CocoonHibernation spent in phase Waking, by result (ok, timeout).", labels,
                             bounds, CC_ARRAY_LENGTH(bounds));
}

/* The cache may replay an old status, and a status that is at its target was announced before the process started. */
bool op_hibernation_announce(struct op_hibernation_pass *pass, const char *target, const char *result) {
    struct op_hibernation *controller = pass->controller;
    const char *uid = pass->hibernation->base.meta.uid, *phase = pass->hibernation->phase;
    const struct cc_condition *ready = op_ready_condition(pass->hibernation);
    if (!ready || cc_text_equal(phase, target) ||
        ready->last_transition.ns <= cc_json_int(controller->announced, uid, 0))
        return false;
    cc_json_set_int(controller->announced, uid, ready->last_transition.ns);
    double seconds = (double)(cc_now_wall().ns - ready->last_transition.ns) / (double)CC_NS_PER_S;
    /* A transition that never passed through the timed phase has no duration. */
    if (cc_text_equal(phase, OP_CR_HIBERNATING))
        cc_metric_observe(controller->hibernate_seconds, seconds, (const char *[]){result});
    else if (cc_text_equal(phase, OP_CR_WAKING))
        cc_metric_observe(controller->wake_seconds, seconds, (const char *[]){result});
    return true;
}
