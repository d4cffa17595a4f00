#include "plan/network.h"

#include "api/conditions.h"
#include "base/text.h"
#include "meta/guest_network.h"
#include "meta/vm_spec.h"

#define REASON_PENDING "Pending"

/* In ascending severity. */
enum verdict { NOTHING_TO_ENFORCE, ENFORCED, PENDING, UNREPORTED, NOT_ENFORCED };
struct finding {
    enum verdict verdict;
    const char *reason, *message;
};

static const struct cc_condition *report_of(const struct cc_pod *pod) {
    return cc_condition_find(pod->conditions, pod->condition_count, CC_POD_CONDITION_NETWORK_POLICY);
}

bool op_network_is_unreported(const struct cc_pod *pod) {
    return *cc_pod_annotation(pod, CC_KEY_EGRESS) && cc_pod_vm_is_live(pod) && !report_of(pod);
}

static struct finding judge(const struct cc_cocoonset *set, const struct cc_pod *pod, struct cc_arena *arena) {
    const struct cc_condition *report = report_of(pod);
    bool has_list = !cc_text_is_empty(set->egress);

    if (has_list && !cc_pod_is_managed(pod))
        return (struct finding){NOT_ENFORCED, "StaticToolbox",
                                "spec.egress does not apply to a static toolbox, whose traffic passes no node"};
    if ((!report && !has_list) || (cc_pod_is_hibernating(pod) &&
                                   cc_text_equal(cc_pod_annotation(pod, CC_KEY_LIFECYCLE_STATE), CC_STATE_HIBERNATED)))
        return (struct finding){.verdict = NOTHING_TO_ENFORCE};
    if (report && !cc_text_equal(report->status, "True"))
        return (struct finding){cc_text_equal(report->reason, REASON_PENDING) ? PENDING : NOT_ENFORCED,
                                cc_text_or(report->reason, "NotEnforced"), report->message};
    if (has_list && !cc_text_equal(cc_pod_annotation(pod, CC_KEY_EGRESS), set->egress))
        return (struct finding){PENDING, REASON_PENDING, "it does not have the current spec.egress yet"};
    if (op_network_is_unreported(pod))
        return (struct finding){UNREPORTED, "NotReported",
                                cc_arena_printf(arena, "node %s has not confirmed spec.egress", pod->node_name)};
    if (!report)
        return (struct finding){PENDING, REASON_PENDING, "its guest is not running"};
    return (struct finding){ENFORCED, "Enforced", "the rules of every running guest are in force"};
}

void op_network_put_condition(const struct cc_cocoonset *set, const struct op_pods *pods, struct cc_wall now,
                              struct cc_arena *arena, struct cc_cocoonset_status *status) {
    static const char *const STATUSES[] = {[NOTHING_TO_ENFORCE] = "Unknown",
                                           [ENFORCED] = "True",
                                           [PENDING] = "Unknown",
                                           [UNREPORTED] = "Unknown",
                                           [NOT_ENFORCED] = "False"};
    struct finding worst = {NOTHING_TO_ENFORCE, "NotRunning", "no guest is running"};

    for (size_t i = 0; i < pods->count; i++) {
        const struct cc_pod *pod = pods->items[i].pod;
        struct finding found = judge(set, pod, arena);

        if (found.verdict <= worst.verdict)
            continue;
        worst = found;
        if (found.verdict != ENFORCED)
            worst.message = cc_arena_printf(arena, "pod %s: %s", pod->base.meta.name, found.message);
    }
    if (worst.verdict == NOTHING_TO_ENFORCE && cc_text_is_empty(set->egress)) {
        cc_condition_remove(&status->conditions, &status->condition_count, arena, CC_SET_CONDITION_NETWORK_POLICY);
        return;
    }
    struct cc_condition condition = {.type = CC_SET_CONDITION_NETWORK_POLICY,
                                     .status = STATUSES[worst.verdict],
                                     .reason = worst.reason,
                                     .message = worst.message,
                                     .observed_generation = set->base.meta.generation};

    cc_condition_merge(&status->conditions, &status->condition_count, arena, &condition, now);
}

static bool differ(const struct cc_condition *a, const struct cc_condition *b) {
    if (!a || !b)
        return a != b;
    return !cc_text_equal(a->status, b->status) || !cc_text_equal(a->reason, b->reason) ||
           !cc_text_equal(a->message, b->message);
}

bool op_network_report_changed(const struct cc_pod *before, const struct cc_pod *after) {
    return differ(report_of(before), report_of(after));
}

const struct cc_condition *op_network_changed_condition(const struct cc_cocoonset_status *before,
                                                        const struct cc_cocoonset_status *after) {
    const struct cc_condition *was =
        cc_condition_find(before->conditions, before->condition_count, CC_SET_CONDITION_NETWORK_POLICY);
    const struct cc_condition *is =
        cc_condition_find(after->conditions, after->condition_count, CC_SET_CONDITION_NETWORK_POLICY);

    return differ(was, is) ? is : NULL;
}
