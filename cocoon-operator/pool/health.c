#include "pool/health.h"

#include "api/cocoonclaim.h"
#include "base/text.h"
#include "meta/claim.h"
#include "meta/credentials.h"
#include "meta/egress.h"
#include "meta/pod_reason.h"
#include "meta/vm_spec.h"
#include "plan/environment.h"
#include "plan/network.h"
#include "plan/status.h"
#include "plan/waiting.h"
#include "pods/failures.h"

static const struct op_health READY = {OP_HEALTH_READY, CC_CLAIM_READY, "the guest is ready"};

static struct op_health waiting(const char *message) {
    return (struct op_health){OP_HEALTH_WAITING, CC_CLAIM_PENDING, message};
}

static struct op_health blocked(const char *message) {
    return (struct op_health){OP_HEALTH_BLOCKED, CC_CLAIM_BLOCKED, message};
}

static struct op_health failed(const char *message) {
    return (struct op_health){OP_HEALTH_FAILED, CC_CLAIM_GUEST_FAILED, message};
}

/* Only for a guest that runs: clients take this reason to mean that they can use it. */
static struct op_health lacking_credentials(const char *message) {
    return (struct op_health){OP_HEALTH_BLOCKED, CC_CLAIM_CREDENTIALS_NOT_READY, message};
}

static const struct cc_condition *condition_of(const struct cc_cocoonset *set, const char *type) {
    return cc_condition_find(set->status.conditions, set->status.condition_count, type);
}

static struct op_health why_not_running(const struct cc_cocoonset *set, const struct cc_pod *pod) {
    const struct cc_condition *stalled = condition_of(set, OP_CONDITION_STALLED);
    const struct cc_condition *reconciling = condition_of(set, OP_CONDITION_RECONCILING);
    const struct cc_condition *ready = pod ? cc_condition_find(pod->conditions, pod->condition_count, "Ready") : NULL;
    enum op_wait_kind wait = reconciling ? op_wait_kind_of(reconciling->reason) : OP_WAIT_NONE;
    if (reconciling && cc_text_equal(reconciling->reason, CC_REASON_REGISTRY_OPEN))
        return (struct op_health){OP_HEALTH_BLOCKED, CC_REASON_REGISTRY_OPEN, reconciling->message};
    if (cc_text_equal(set->origin_status.phase, CC_RESTORE_FAILED) ||
        cc_text_equal(set->origin_status.phase, CC_RESTORE_PENDING))
        return failed(set->origin_status.message);
    /* The set replaces that pod. A new set could go to the same host again. */
    if (pod && op_pod_failure(pod) && cc_pod_reason(pod) == CC_POD_REASON_OTHER_PLATFORM)
        return blocked(op_pod_failure(pod));
    if (pod && op_pod_failure(pod))
        return failed(op_pod_failure(pod));
    if (stalled)
        return failed(stalled->message);
    if (wait == OP_WAIT_FAILED)
        return failed(reconciling->message);
    if (reconciling && (wait >= OP_WAIT_UNSCHEDULABLE || cc_text_equal(reconciling->reason, OP_EVENT_RECONCILE_FAILED)))
        return blocked(reconciling->message);
    if (ready && cc_text_equal(ready->reason, CC_CLAIM_COMMAND_FAILED))
        return (struct op_health){OP_HEALTH_FAILED, CC_CLAIM_COMMAND_FAILED, ready->message};
    if (ready && cc_text_equal(ready->reason, CC_CLAIM_PROBE_FAILED))
        return (struct op_health){OP_HEALTH_PROBING, CC_CLAIM_PROBE_FAILED, ready->message};
    return waiting("not all of its guests are ready");
}

/* The status of a set lags behind its pods, so it is consulted only for the other guests. */
static bool is_running(const struct cc_cocoonset *set, const struct cc_pod *pod) {
    return pod && cc_pod_is_ready(pod) && !cc_object_is_deleting(&pod->base.meta) && !cc_pod_is_hibernating(pod) &&
           (set->agent.replicas == 0 || set->status.ready_agents > set->agent.replicas) &&
           (size_t)set->status.ready_toolboxes >= set->toolbox_count;
}

static struct op_health combine(const struct cc_cocoonset *set, const struct cc_pod *pod,
                                struct cc_claim_verdict verdict, struct cc_arena *arena) {
    if (cc_text_equal(verdict.reason, CC_CLAIM_CREDENTIALS_NOT_READY)) {
        if (is_running(set, pod))
            return lacking_credentials(verdict.message);
        /* The missing key may be why the command or its probe fails. */
        struct op_health health = why_not_running(set, pod);
        health.message =
            cc_arena_printf(arena, "%s; its credentials are not ready: %s", health.message, verdict.message);
        return health;
    }
    if (verdict.state == CC_CLAIM_FAILED)
        return (struct op_health){OP_HEALTH_FAILED, verdict.reason, verdict.message};
    if (!is_running(set, pod) || op_pod_failure(pod))
        return why_not_running(set, pod);
    return verdict.state == CC_CLAIM_CONFIRMED ? READY : waiting(verdict.message);
}

static struct op_health with_name(const struct cc_cocoonset *set, struct op_health health, struct cc_arena *arena) {
    if (health.state != OP_HEALTH_READY)
        health.message = cc_arena_printf(arena, "CocoonSet %s: %s", set->base.meta.name, health.message);
    return health;
}

static struct op_health judge_warm(const struct cc_cocoonset *set, const struct cc_pod *pod, struct cc_arena *arena) {
    const struct cc_condition *environment = condition_of(set, OP_CONDITION_ENVIRONMENT);
    const struct cc_condition *reconciling = condition_of(set, OP_CONDITION_RECONCILING);
    if ((pod && (cc_pod_is_hibernated_by_eviction(pod) || cc_pod_is_discarded_by_eviction(pod))) ||
        (reconciling && cc_text_equal(reconciling->reason, OP_REASON_EVICTING)))
        return (struct op_health){OP_HEALTH_LEAVING, CC_CLAIM_PENDING, "it is being evicted"};
    if (reconciling && op_wait_kind_of(reconciling->reason) == OP_WAIT_NODE)
        return failed(reconciling->message);
    if (set->base.meta.generation != 1)
        return failed("its spec was edited");
    if (set->status.loss_count > 0)
        return failed(cc_arena_printf(arena, "it has lost its memory: %s", set->status.losses[0].message));
    if (!pod)
        return why_not_running(set, NULL);
    if (*cc_pod_annotation(pod, CC_KEY_STATE_LOSS))
        return failed("it has lost its memory");
    struct op_health health = combine(set, pod, cc_claim_judge_identity(pod, arena), arena);
    if (health.state != OP_HEALTH_READY)
        return health;
    if (environment && cc_text_equal(environment->status, "False"))
        return failed(environment->message);
    /* A pod that has replaced a lost one is ready too. Whether anything was lost shows once the status names its VM. */
    bool is_observed =
        set->status.agent_count > 0 && cc_text_equal(set->status.agents[0].vm_id, cc_pod_annotation(pod, CC_KEY_VM_ID));
    return is_observed && cc_text_equal(set->status.phase, OP_PHASE_RUNNING) ? READY
                                                                             : waiting("its status is not Running yet");
}

struct op_health op_warm_health(const struct cc_cocoonset *set, const struct cc_pod *pod, struct cc_arena *arena) {
    return with_name(set, judge_warm(set, pod, arena), arena);
}

/* An older node confirms a claim without its credentials, and a Secret can be deleted later. Unclaimed sets are not
 * judged by theirs, which a claim may replace. */
static struct op_health judge_credentials(const struct cc_cocoonset *set, const struct cc_pod *pod,
                                          struct cc_arena *arena) {
    const struct cc_condition of_main = op_network_credentials_of(set, pod, arena), *found = &of_main;
    if (cc_text_equal(of_main.status, "True") && (set->agent.replicas > 0 || set->toolbox_count > 0))
        found = condition_of(set, CC_SET_CONDITION_CREDENTIALS);
    if (!found || cc_text_equal(found->reason, CC_CREDENTIALS_PENDING))
        return waiting(found ? found->message : "its credentials are not in force yet");
    return cc_text_equal(found->status, "True") ? READY : lacking_credentials(found->message);
}

/* The node retries until the registry responds. The set's status shows that failure for a moment longer than the pod.
 */
static bool recovers_by_itself(const struct cc_cocoonset *set, const struct cc_pod *pod) {
    const struct cc_condition *stalled = condition_of(set, OP_CONDITION_STALLED);
    const struct cc_condition *shown = stalled ? stalled : condition_of(set, OP_CONDITION_RECONCILING);
    if (set->base.meta.generation != 1) /* it may be resuming, and then clients wait in any case */
        return false;
    if (op_pod_failure(pod))
        return !cc_pod_is_failed(pod) && cc_pod_reason(pod) == CC_POD_REASON_SNAPSHOT_UNKNOWN;
    return shown && op_wait_kind_of(shown->reason) == OP_WAIT_FAILED && set->agent.replicas == 0 &&
           set->toolbox_count == 0;
}

struct op_health op_claimed_health(const struct cc_cocoonset *set, const struct cc_pod *pod, struct cc_arena *arena) {
    if (cc_cocoonset_is_suspended(set))
        return with_name(set, (struct op_health){OP_HEALTH_BLOCKED, CC_CLAIM_SUSPENDED, "it is suspended"}, arena);
    if (!pod)
        return with_name(set, why_not_running(set, NULL), arena);
    struct cc_claim_verdict verdict = cc_claim_judge(&set->base.meta, pod, arena);
    struct op_health health = combine(set, pod, verdict, arena);
    if (cc_text_equal(health.reason, CC_CLAIM_GUEST_FAILED) && recovers_by_itself(set, pod))
        health = blocked(health.message);
    if (health.state == OP_HEALTH_READY && cc_egress_has_credentials(set->egress))
        health = judge_credentials(set, pod, arena);
    if (cc_text_equal(op_network_credentials_of(set, pod, arena).reason, CC_CREDENTIALS_SECRET_NOT_FOUND) &&
        (cc_text_equal(health.reason, CC_CLAIM_CREDENTIALS_NOT_READY) ||
         cc_text_equal(verdict.reason, CC_CLAIM_CREDENTIALS_NOT_READY)))
        health.message = cc_arena_printf(arena,
                                         "%s; all claims share a Secret that the pool names, so for your own key, "
                                         "name another in a new claim's spec.credentials or with --credential",
                                         health.message);
    if (health.state == OP_HEALTH_READY && set->status.loss_count > 0)
        health.message = "the guest is ready, but has lost memory; see status.stateLosses";
    return with_name(set, health, arena);
}
