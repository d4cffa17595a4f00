#include "plan/network.h"

#include "api/conditions.h"
#include "base/text.h"
#include "meta/credentials.h"
#include "meta/egress.h"
#include "meta/guest_network.h"
#include "meta/pod_network.h"
#include "meta/pod_reason.h"
#include "meta/vm_spec.h"

/* Reason Pending (NetworkPolicyEnforced, Unknown): A guest is starting, or its node is still installing the rules. */
#define REASON_PENDING "Pending"

/* In ascending severity. */
enum verdict { NOTHING_TO_ENFORCE, ENFORCED, PENDING, UNREPORTED, NOT_ENFORCED };
struct finding {
    enum verdict verdict;
    const char *reason, *message;
};

/* What nodes report in one condition of a pod. */
struct subject {
    const char *pod_condition, *set_condition;
    const char *true_reason, *true_message, *false_reason;
    const char *unconfirmed; /* follows "node NAME has not confirmed " */
};
/* Condition NetworkPolicyEnforced (Feature): The NetworkPolicies and `egress` of every running guest are in force. */
/* Reason Enforced (NetworkPolicyEnforced, True): The rules are in force. */
/* Reason NotEnforced (NetworkPolicyEnforced, False): A node cannot enforce the rules, and the message has the
 * remedy. */
static const struct subject RULES = {
    .pod_condition = CC_POD_CONDITION_NETWORK_POLICY,
    .set_condition = CC_SET_CONDITION_NETWORK_POLICY,
    .true_reason = "Enforced",
    .true_message = "the rules of every running guest are in force",
    .false_reason = "NotEnforced",
    .unconfirmed = "spec.egress",
};
/* Condition CredentialsReady (Feature): The credentials of every running guest are in force. */
static const struct subject CREDENTIALS = {
    .pod_condition = CC_POD_CONDITION_CREDENTIALS,
    .set_condition = CC_SET_CONDITION_CREDENTIALS,
    .true_reason = CC_CREDENTIALS_READY,
    .true_message = "the credentials of every running guest are in force",
    .false_reason = CC_CREDENTIALS_UNAVAILABLE,
    .unconfirmed = "its credentials",
};
/* Reason NotRunning (NetworkPolicyEnforced, Unknown): No guest is running. */
/* Reason NotRunning (CredentialsReady, Unknown): No guest is running. */
static const struct finding NOT_RUNNING = {NOTHING_TO_ENFORCE, "NotRunning", "no guest is running"};

static const struct cc_condition *report_of(const struct subject *subject, const struct cc_pod *pod) {
    return cc_condition_find(pod->conditions, pod->condition_count, subject->pod_condition);
}

bool op_network_is_unreported(const struct cc_pod *pod) {
    return *cc_pod_annotation(pod, CC_KEY_EGRESS) && cc_pod_vm_is_live(pod) && !report_of(&RULES, pod);
}

/* Reason NotReported (NetworkPolicyEnforced, Unknown): A node has not confirmed `spec.egress`. If this lasts, that node
 * ignores the list. */
/* Reason NotReported (CredentialsReady, Unknown): A node has not confirmed the credentials. If this lasts, upgrade the
 * node or move the guest. */
static struct finding judge_report(const struct subject *subject, const struct cc_cocoonset *set,
                                   const struct cc_pod *pod, struct cc_arena *arena) {
    const struct cc_condition *report = report_of(subject, pod);

    if (cc_pod_is_hibernating(pod) &&
        cc_text_equal(cc_pod_annotation(pod, CC_KEY_LIFECYCLE_STATE), CC_STATE_HIBERNATED))
        return NOT_RUNNING;
    if (report && !cc_text_equal(report->status, "True"))
        return (struct finding){cc_text_equal(report->reason, REASON_PENDING) ? PENDING : NOT_ENFORCED,
                                cc_text_or(report->reason, subject->false_reason), report->message};
    if (!cc_text_is_empty(set->egress) && !cc_text_equal(cc_pod_annotation(pod, CC_KEY_EGRESS), set->egress))
        return (struct finding){PENDING, REASON_PENDING, "it does not have the current spec.egress yet"};
    if (report)
        return (struct finding){ENFORCED, subject->true_reason, subject->true_message};
    if (!cc_pod_vm_is_live(pod))
        return (struct finding){PENDING, REASON_PENDING, "its guest is not running"};
    return (struct finding){
        UNREPORTED, "NotReported",
        cc_arena_printf(arena, "node %s has not confirmed %s", pod->node_name, subject->unconfirmed)};
}

/* Reason StaticToolbox (NetworkPolicyEnforced, False): `spec.egress` does not cover the set's static toolbox. */
static struct finding judge_rules(const struct cc_cocoonset *set, const struct cc_pod *pod, struct cc_arena *arena) {
    bool has_list = !cc_text_is_empty(set->egress);

    if (has_list && !cc_pod_is_managed(pod))
        return (struct finding){NOT_ENFORCED, "StaticToolbox",
                                "spec.egress does not apply to a static toolbox, whose traffic passes no node"};
    return has_list || report_of(&RULES, pod) ? judge_report(&RULES, set, pod, arena) : NOT_RUNNING;
}

/* Reason Unschedulable (CredentialsReady, Unknown): No host meets the requirements for credentials. If you remove the
 * credential instead, delete the waiting pod. */
static struct finding judge_credentials(const struct cc_cocoonset *set, const struct cc_pod *pod,
                                        struct cc_arena *arena) {
    if (cc_pod_unschedulable(pod) && cc_strmap_has(&pod->node_selector, CC_KEY_EGRESS_CREDENTIALS))
        return (struct finding){UNREPORTED, "Unschedulable",
                                "it waits for a Node with the label " CC_KEY_EGRESS_CREDENTIALS
                                "; that needs the guest firewall, HAProxy, node.environmentNamespaces "
                                "and Linux 5.12 or later with CONFIG_INET_DIAG_DESTROY"};
    return cc_pod_is_managed(pod) ? judge_report(&CREDENTIALS, set, pod, arena) : NOT_RUNNING;
}

static struct finding worse_of(struct finding worst, struct finding found, const struct cc_pod *pod,
                               struct cc_arena *arena) {
    if (found.verdict <= worst.verdict)
        return worst;
    if (found.verdict != ENFORCED)
        found.message = cc_arena_printf(arena, "pod %s: %s", pod->base.meta.name, found.message);
    return found;
}

static struct cc_condition condition_of(const struct subject *subject, const struct cc_cocoonset *set,
                                        struct finding finding) {
    static const char *const STATUSES[] = {[NOTHING_TO_ENFORCE] = "Unknown",
                                           [ENFORCED] = "True",
                                           [PENDING] = "Unknown",
                                           [UNREPORTED] = "Unknown",
                                           [NOT_ENFORCED] = "False"};

    return (struct cc_condition){.type = subject->set_condition,
                                 .status = STATUSES[finding.verdict],
                                 .reason = finding.reason,
                                 .message = finding.message,
                                 .observed_generation = set->base.meta.generation};
}

static void put(struct cc_condition condition, bool applies, struct cc_wall now, struct cc_arena *arena,
                struct cc_cocoonset_status *status) {
    if (applies)
        cc_condition_merge(&status->conditions, &status->condition_count, arena, &condition, now);
    else
        cc_condition_remove(&status->conditions, &status->condition_count, arena, condition.type);
}

void op_network_put_condition(const struct cc_cocoonset *set, const struct op_pods *pods, struct cc_wall now,
                              struct cc_arena *arena, struct cc_cocoonset_status *status) {
    struct finding rules = NOT_RUNNING, credentials = NOT_RUNNING;
    bool has_credentials = cc_egress_has_credentials(set->egress);

    for (size_t i = 0; i < pods->count; i++) {
        const struct cc_pod *pod = pods->items[i].pod;

        rules = worse_of(rules, judge_rules(set, pod, arena), pod, arena);
        if (has_credentials)
            credentials = worse_of(credentials, judge_credentials(set, pod, arena), pod, arena);
    }
    put(condition_of(&RULES, set, rules), rules.verdict != NOTHING_TO_ENFORCE || !cc_text_is_empty(set->egress), now,
        arena, status);
    put(condition_of(&CREDENTIALS, set, credentials), has_credentials, now, arena, status);
}

struct cc_condition op_network_credentials_of(const struct cc_cocoonset *set, const struct cc_pod *pod,
                                              struct cc_arena *arena) {
    return condition_of(&CREDENTIALS, set, worse_of(NOT_RUNNING, judge_credentials(set, pod, arena), pod, arena));
}

static const struct cc_condition *confirmation_of(const struct cc_pod *pod) {
    return cc_condition_find(pod->conditions, pod->condition_count, CC_POD_CONDITION_EGRESS_CONFIRMED);
}

struct op_confirmation op_network_confirmation_of(const struct cc_cocoonset *set, const struct cc_pod *pod) {
    const struct cc_condition *report = confirmation_of(pod), *rules = report_of(&RULES, pod);
    const char *asked = cc_pod_annotation(pod, CC_KEY_EGRESS_GENERATION);

    if (!cc_pod_is_managed(pod))
        return (struct op_confirmation){cc_text_is_empty(set->egress) ? OP_CONFIRMED : OP_CONFIRMATION_REFUSED,
                                        "spec.egress does not apply to a static toolbox"};
    /* The operator does not edit a terminating pod, whose guest may run until it is saved. */
    if (cc_object_is_deleting(&pod->base.meta))
        return (struct op_confirmation){OP_CONFIRMATION_PENDING, "it is terminating"};
    /* A cached version from an earlier generation could hide a write of another list. */
    if (!cc_pod_asks_to_confirm(&pod->base.meta, set->egress) ||
        cc_generation_of(&pod->base.meta.annotations, CC_KEY_GENERATION) != set->base.meta.generation)
        return (struct op_confirmation){OP_CONFIRMATION_PENDING, "it does not have the current spec yet"};
    /* Whichever node gets this pod will see this list or a later one. But a pod that was created before the set had a
     * list may be scheduled to a node that ignores lists. */
    if (cc_text_is_empty(pod->node_name))
        return cc_text_is_empty(set->egress) || cc_strmap_has(&pod->node_selector, CC_KEY_GUEST_FIREWALL)
                   ? (struct op_confirmation){OP_CONFIRMED, ""}
                   : (struct op_confirmation){OP_CONFIRMATION_PENDING, "it has no node yet"};
    /* Its node has no VM, and writes nothing until a later version of the pod lets it boot one. */
    if (cc_pod_defers_boot(pod) && cc_pod_reason(pod) == CC_POD_REASON_BOOT_DEFERRED)
        return (struct op_confirmation){OP_CONFIRMED, ""};
    if (!report || !cc_text_equal(report->message, asked))
        return (struct op_confirmation){OP_CONFIRMATION_PENDING, "its node has not confirmed spec.egress yet"};
    if (cc_text_equal(report->status, "True"))
        return (struct op_confirmation){OP_CONFIRMED, ""};
    return (struct op_confirmation){
        OP_CONFIRMATION_REFUSED,
        cc_text_or(rules ? rules->message : NULL, "its node cannot install rules; run `kubectl cocoon doctor`")};
}

static bool differ(const struct cc_condition *a, const struct cc_condition *b) {
    if (!a || !b)
        return a != b;
    return !cc_text_equal(a->status, b->status) || !cc_text_equal(a->reason, b->reason) ||
           !cc_text_equal(a->message, b->message);
}

bool op_network_report_changed(const struct cc_pod *before, const struct cc_pod *after) {
    return differ(report_of(&RULES, before), report_of(&RULES, after)) ||
           differ(report_of(&CREDENTIALS, before), report_of(&CREDENTIALS, after)) ||
           differ(confirmation_of(before), confirmation_of(after));
}

const struct cc_condition *op_network_changed_condition(const struct cc_cocoonset_status *before,
                                                        const struct cc_cocoonset_status *after) {
    const struct cc_condition *was =
        cc_condition_find(before->conditions, before->condition_count, CC_SET_CONDITION_NETWORK_POLICY);
    const struct cc_condition *is =
        cc_condition_find(after->conditions, after->condition_count, CC_SET_CONDITION_NETWORK_POLICY);

    return differ(was, is) ? is : NULL;
}
