#include "plan/environment.h"

#include "api/conditions.h"
#include "base/text.h"
#include "meta/claim.h"
#include "meta/credentials.h"
#include "meta/env_report.h"
#include "meta/vm_spec.h"

/* The condition is that of the agent with the highest. */
enum verdict { NOT_RUNNING, DELIVERED, PENDING, FAILED };
struct finding {
    enum verdict verdict;
    const char *reason, *message;
};

/* Reason NotReported (EnvironmentDelivered, False): The node has not reported a delivery, or has not applied
 * `expandEnv`. */
static struct finding judge_report(const struct cc_pod *pod, struct cc_arena *arena) {
    struct cc_env_report report;

    cc_env_report_parse(cc_pod_annotation(pod, CC_KEY_ENVIRONMENT), arena, &report);
    if (!*report.vm_id || !cc_text_equal(report.vm_id, cc_pod_annotation(pod, CC_KEY_VM_ID)))
        return (struct finding){FAILED, "NotReported",
                                cc_arena_printf(arena, "node %s has reported no delivery", pod->node_name)};
    /* The node reports this only after the variables, and CredentialsReady has the cause. */
    if (cc_text_equal(report.reason, CC_CLAIM_CREDENTIALS_NOT_READY))
        return (struct finding){DELIVERED, CC_ENV_DELIVERED, ""};
    if (cc_text_equal(report.reason, CC_ENV_DELIVERED) && !report.is_expanded &&
        cc_flag_is_set(&pod->base.meta.annotations, CC_KEY_EXPAND_ENV))
        return (struct finding){FAILED, "NotReported",
                                cc_arena_printf(arena, "node %s has not applied expandEnv", pod->node_name)};
    return (struct finding){cc_text_equal(report.reason, CC_ENV_DELIVERED) ? DELIVERED : FAILED, report.reason,
                            report.message};
}

/* Reason UnsupportedGuest (EnvironmentDelivered, False): Only Linux guests get variables. Remove `env` and
 * `envFrom`. */
static struct finding judge(const struct cc_cocoonset *set, const struct op_owned_pod *owned, struct cc_arena *arena) {
    const struct cc_pod *pod = owned->pod;
    const char *state = cc_pod_annotation(pod, CC_KEY_LIFECYCLE_STATE);

    if (cc_pod_is_hibernating(pod) || cc_text_equal(state, CC_STATE_HIBERNATED))
        return (struct finding){.verdict = NOT_RUNNING};
    if (!cc_env_is_deliverable(pod))
        return (struct finding){FAILED, "UnsupportedGuest",
                                "only Linux guests get variables; remove env and envFrom from spec.agent"};
    if (op_drift_of(set, owned, NULL) >= CC_DRIFT_POD)
        return (struct finding){PENDING, CC_ENV_PENDING, "it is being replaced"};
    if (!cc_text_equal(state, CC_STATE_READY))
        return (struct finding){PENDING, CC_ENV_PENDING, "its guest is not ready"};
    return judge_report(pod, arena);
}

/* Reason NotRunning (EnvironmentDelivered, Unknown): No agent is running. */
static struct finding judge_all(const struct cc_cocoonset *set, const struct op_pods *pods, struct cc_arena *arena) {
    struct finding worst = {NOT_RUNNING, "NotRunning", "no agent is running"};
    size_t sub_agents = cc_env_is_declared(set->agent.env_from, set->agent.env) ? pods->sub_agent_count : 0;

    for (size_t i = 0; i <= sub_agents; i++) {
        const struct op_owned_pod *owned = i == 0 ? pods->main : pods->sub_agents[i - 1];
        struct finding found = owned ? judge(set, owned, arena) : (struct finding){.verdict = NOT_RUNNING};

        if (found.verdict <= worst.verdict)
            continue;
        worst = found;
        worst.message = found.verdict == DELIVERED
                            ? cc_arena_printf(arena, "every running agent has its variables%s%s",
                                              *found.message ? "; " : "", found.message)
                            : cc_arena_printf(arena, "the variables have not been delivered to pod %s: %s",
                                              owned->pod->base.meta.name, found.message);
    }
    return worst;
}

/* Condition EnvironmentDelivered (Feature): Every running agent has the variables of `env` and `envFrom`. */
void op_environment_put_condition(const struct cc_cocoonset *set, const struct op_pods *pods, struct cc_wall now,
                                  struct cc_arena *arena, struct cc_cocoonset_status *status) {
    static const char *const STATUSES[] = {
        [NOT_RUNNING] = "Unknown", [DELIVERED] = "True", [PENDING] = "Unknown", [FAILED] = "False"};
    /* A fork has no claim that would report on them. */
    bool inherits_variables = !cc_text_is_empty(set->fork.family) && cc_claim_has_variables(&set->base.meta);

    if (!inherits_variables && !cc_env_is_declared(set->agent.env_from, set->agent.env)) {
        cc_condition_remove(&status->conditions, &status->condition_count, arena, OP_CONDITION_ENVIRONMENT);
        return;
    }
    struct finding finding = judge_all(set, pods, arena);
    struct cc_condition condition = {.type = OP_CONDITION_ENVIRONMENT,
                                     .status = STATUSES[finding.verdict],
                                     .reason = finding.reason,
                                     .message = finding.message,
                                     .observed_generation = set->base.meta.generation};

    cc_condition_merge(&status->conditions, &status->condition_count, arena, &condition, now);
}

const char *op_environment_warning(const struct cc_cocoonset_status *before, const struct cc_cocoonset_status *after) {
    const struct cc_condition *was =
        cc_condition_find(before->conditions, before->condition_count, OP_CONDITION_ENVIRONMENT);
    const struct cc_condition *is =
        cc_condition_find(after->conditions, after->condition_count, OP_CONDITION_ENVIRONMENT);

    return is && cc_text_equal(is->status, "False") && !(was && cc_text_equal(was->message, is->message)) ? is->message
                                                                                                          : NULL;
}
