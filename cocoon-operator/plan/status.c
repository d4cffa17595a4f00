#include "plan/status.h"

#include "api/conditions.h"
#include "api/summary.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/last_copy.h"
#include "meta/program.h"
#include "meta/vm_spec.h"
#include "plan/environment.h"
#include "plan/inputs.h"
#include "plan/network.h"
#include "plan/summary.h"
#include "plan/waiting.h"

const char *op_derived_phase(const struct cc_cocoonset_status *counts, bool has_main) {
    if (!has_main)
        return OP_PHASE_PENDING;
    if (counts->ready_agents < counts->desired_agents || counts->ready_toolboxes < counts->desired_toolboxes)
        return OP_PHASE_SCALING;
    return OP_PHASE_RUNNING;
}

static void fill_agent(const struct op_owned_pod *owned, int32_t slot, const char *role, const char *forked_from,
                       struct cc_arena *arena, struct cc_agent_status *ret) {
    *ret = (struct cc_agent_status){
        .slot = slot,
        .role = role,
        .pod_name = owned->pod->base.meta.name,
        .vm_name = cc_pod_annotation(owned->pod, CC_KEY_VM_NAME),
        .vm_id = cc_pod_annotation(owned->pod, CC_KEY_VM_ID),
        .ip = cc_pod_annotation(owned->pod, CC_KEY_IP),
        .phase = owned->pod->phase,
        .forked_from = forked_from,
        .inputs = op_inputs_of(owned->pod, arena),
        .last_copy = cc_pod_last_copy(owned->pod),
    };
}

static void list_agents(const struct op_pods *pods, struct cc_arena *arena, struct cc_cocoonset_status *status) {
    size_t count = pods->sub_agent_count + (pods->main ? 1 : 0);
    if (count == 0)
        return;
    status->agents = CC_ARENA_ARRAY(arena, struct cc_agent_status, count);
    const char *main_vm = pods->main ? cc_pod_annotation(pods->main->pod, CC_KEY_VM_NAME) : "";
    if (pods->main) {
        fill_agent(pods->main, 0, CC_ROLE_MAIN, "", arena, &status->agents[status->agent_count++]);
        status->ready_agents += cc_pod_program_is_ready(pods->main->pod);
    }
    /* Sub-agents beyond spec.agent.replicas are counted and listed as long as they are there. */
    for (size_t i = 0; i < pods->sub_agent_count; i++) {
        const struct op_owned_pod *sub = pods->sub_agents[i];
        fill_agent(sub, sub->slot, CC_ROLE_SUB_AGENT, main_vm, arena, &status->agents[status->agent_count++]);
        status->ready_agents += cc_pod_program_is_ready(sub->pod);
    }
}

static void list_toolboxes(const struct op_pods *pods, struct cc_arena *arena, struct cc_cocoonset_status *status) {
    if (pods->toolbox_count == 0)
        return;
    status->toolboxes = CC_ARENA_ARRAY(arena, struct cc_toolbox_status, pods->toolbox_count);
    for (size_t i = 0; i < pods->toolbox_count; i++) {
        const struct op_owned_pod *owned = pods->toolboxes[i];
        struct cc_vm_runtime runtime;
        cc_vm_runtime_parse(&owned->pod->base.meta.annotations, &runtime);
        int32_t vnc_port = runtime.vnc_port > 0 ? runtime.vnc_port : 0;
        status->toolboxes[status->toolbox_count++] = (struct cc_toolbox_status){
            .name = owned->toolbox,
            .pod_name = owned->pod->base.meta.name,
            .vm_name = cc_pod_annotation(owned->pod, CC_KEY_VM_NAME),
            .vm_id = runtime.vm_id,
            .ip = runtime.ip,
            .phase = owned->pod->phase,
            .vnc_port = vnc_port,
            .last_copy = cc_pod_last_copy(owned->pod),
            .conn_type = cc_connection_type(cc_pod_annotation(owned->pod, CC_KEY_OS), vnc_port > 0,
                                            cc_pod_annotation(owned->pod, CC_KEY_CONN_TYPE)),
        };
        status->ready_toolboxes += cc_pod_program_is_ready(owned->pod);
    }
}

/* --- conditions --------------------------------------------------------------------------------------------------- */

struct writer {
    const struct cc_cocoonset *set;
    struct cc_cocoonset_status *status;
    struct cc_wall now;
    struct cc_arena *arena;
};

static void put(const struct writer *to, const char *type, bool holds, const char *reason, const char *message) {
    struct cc_condition condition = {.type = type,
                                     .status = holds ? "True" : "False",
                                     .reason = reason,
                                     .message = message,
                                     .observed_generation = to->set->base.meta.generation};
    cc_condition_merge(&to->status->conditions, &to->status->condition_count, to->arena, &condition, to->now);
}

static void drop(const struct writer *to, const char *type) {
    cc_condition_remove(&to->status->conditions, &to->status->condition_count, to->arena, type);
}

static bool is_ready(const struct cc_cocoonset_status *status) {
    return status->ready_agents == status->desired_agents && status->ready_toolboxes == status->desired_toolboxes;
}

static const char *ready_message(const struct cc_cocoonset_status *status, struct op_wait wait,
                                 struct cc_arena *arena) {
    bool names_cause = !is_ready(status) && wait.kind >= OP_WAIT_UNSCHEDULABLE;
    return cc_arena_printf(arena, "%d/%d agents ready, %d/%d toolboxes ready%s%s", status->ready_agents,
                           status->desired_agents, status->ready_toolboxes, status->desired_toolboxes,
                           names_cause ? ": " : "", names_cause ? wait.message : "");
}

bool op_status_omits_ready(const struct cc_cocoonset *set) {
    const struct cc_object_meta *meta = &set->base.meta;
    if (cc_strmap_has(&meta->annotations, OP_KEY_OMIT_READY))
        return cc_flag_is_set(&meta->annotations, OP_KEY_OMIT_READY);
    return cc_text_equal(cc_strmap_text(&meta->labels, "app.kubernetes.io/managed-by"), "Helm") ||
           cc_strmap_has(&meta->labels, "kustomize.toolkit.fluxcd.io/name");
}

/* Condition Suspended (CocoonSet): It is True when every VM is hibernated. Its reason is then `Suspended` (for
 * `spec.suspend` or during a rollback), `Idle` or `Expired`, and otherwise `Suspending` or `NotRequested`. */
static void put_suspended(const struct writer *to) {
    bool was_reached = cc_text_equal(to->status->phase, OP_PHASE_SUSPENDED);
    if (!cc_cocoonset_is_suspended(to->set))
        put(to, "Suspended", false, "NotRequested", "spec.suspend is false");
    else if (was_reached && !to->set->suspend && cc_text_equal(to->set->activity.suspend_reason, CC_SUSPEND_EXPIRED))
        put(to, "Suspended", true, CC_SUSPEND_EXPIRED,
            "every VM is hibernated, because spec.lifecycle.shutdownTime has passed");
    else if (was_reached && cc_cocoonset_is_idle_suspended(to->set))
        put(to, "Suspended", true, CC_SUSPEND_IDLE, "every VM is hibernated, because none was in use");
    else if (was_reached)
        put(to, "Suspended", true, "Suspended", "every VM of the set is hibernated");
    else
        put(to, "Suspended", false, "Suspending", "not every VM of the set is hibernated yet");
}

/* Condition Restored (Feature): The latest rollback, or else `fromSnapshot`, is `Completed`, and no guest has booted
 * fresh since. */
static void put_restored(const struct writer *to) {
    const struct cc_cocoonset *set = to->set;
    const struct cc_restore_status *status =
        cc_text_is_empty(set->restore_status.phase) ? &set->origin_status : &set->restore_status;
    if (cc_text_is_empty(status->phase))
        drop(to, "Restored");
    else
        put(to, "Restored",
            cc_text_equal(status->phase, CC_RESTORE_COMPLETED) &&
                !cc_text_equal(status->reason, CC_RESTORE_REASON_STATE_LOST),
            status->reason, status->message);
}

/* Only an edit of the set makes the operator rebuild such a pod again. */
static bool has_exhausted_rebuilds(const struct cc_cocoonset *set, const struct op_pods *pods) {
    for (size_t i = 0; i < pods->count && !cc_cocoonset_is_suspended(set); i++) {
        const struct cc_pod *pod = pods->items[i].pod;
        if (cc_pod_is_terminal(pod) &&
            cc_generation_of(&pod->base.meta.annotations, CC_KEY_DEAD_LETTER) == set->base.meta.generation)
            return true;
    }
    return false;
}

/* Condition Stalled (CocoonSet): It replaces `Reconciling` if the phase is `Failed`, or a failed pod has used up its
 * rebuilds. Its reason is what the set waits for, or else `SuspendTimedOut` or `RebuildsExhausted`. */
static void put_stalled(const struct writer *to, const struct op_pods *pods, struct op_wait wait) {
    if (wait.kind >= OP_WAIT_UNSCHEDULABLE)
        put(to, OP_CONDITION_STALLED, true, op_wait_reason(wait.kind), wait.message);
    else if (cc_cocoonset_is_suspended(to->set) && pods->main)
        put(to, OP_CONDITION_STALLED, true, "SuspendTimedOut", "the suspend makes no progress; see the set's events");
    else
        put(to, OP_CONDITION_STALLED, true, "RebuildsExhausted",
            "the main agent has used up its rebuilds; see the set's events, and edit the set to try again");
}

/* Condition Reconciling (CocoonSet): It is present while the set has not reached its spec. Its reason is what the set
 * waits for. */
static void put_reconciling(const struct writer *to, struct op_wait wait) {
    const struct cc_condition *present =
        cc_condition_find(to->status->conditions, to->status->condition_count, OP_CONDITION_RECONCILING);
    /* Its time is when the work on this generation began: nodes are overdue by it. */
    if (present && present->observed_generation != to->set->base.meta.generation)
        drop(to, OP_CONDITION_RECONCILING);
    /* Reason Restoring (Waiting): A rollback is in progress. A set that waits for `fromSnapshot` has the reason of
     * `Restored` instead. */
    if (wait.kind != OP_WAIT_NONE)
        put(to, OP_CONDITION_RECONCILING, true, op_wait_reason(wait.kind), wait.message);
    else if (cc_cocoonset_is_restoring(to->set))
        put(to, OP_CONDITION_RECONCILING, true, "Restoring", to->set->restore_status.message);
    else if (cc_cocoonset_is_suspended(to->set))
        put(to, OP_CONDITION_RECONCILING, true, "Suspending", "not every snapshot is confirmed yet");
    else if (cc_text_equal(to->status->phase, OP_PHASE_MIGRATING))
        put(to, OP_CONDITION_RECONCILING, true, OP_PHASE_MIGRATING, "the main agent is moving to another node");
    else
        put(to, OP_CONDITION_RECONCILING, true, to->status->phase,
            cc_arena_printf(to->arena, "the set is in phase %s", to->status->phase));
}

static void put_conditions(const struct writer *to, const struct op_pods *pods) {
    struct cc_cocoonset_status *status = to->status;
    const struct cc_cocoonset *set = to->set;
    bool ready = is_ready(status);
    bool is_suspended = cc_cocoonset_is_suspended(set) && cc_text_equal(status->phase, OP_PHASE_SUSPENDED);
    bool is_done = (is_suspended && !cc_cocoonset_is_restoring(set)) ||
                   (!cc_cocoonset_is_suspended(set) && ready && cc_text_equal(status->phase, OP_PHASE_RUNNING));
    bool is_stalled = !is_done && (cc_text_equal(status->phase, OP_PHASE_FAILED) || has_exhausted_rebuilds(set, pods));
    bool progressing = cc_text_equal(status->phase, OP_PHASE_PENDING) || cc_text_equal(status->phase, OP_PHASE_SCALING);
    struct op_wait wait = is_done ? (struct op_wait){OP_WAIT_NONE, ""} : op_wait_find(set, pods, to->now, to->arena);

    /* Each put copies the list, so that of the cached set is never changed. */
    status->conditions = set->status.conditions;
    status->condition_count = set->status.condition_count;
    /* Condition Ready (CocoonSet): It is True when all pods are Ready, with the reason `AllAgentsReady`, and otherwise
     * has `AgentsNotReady`. */
    if (is_suspended && op_status_omits_ready(set))
        drop(to, "Ready");
    else
        put(to, "Ready", ready, ready ? "AllAgentsReady" : "AgentsNotReady", ready_message(status, wait, to->arena));
    /* Condition Progressing (CocoonSet): It is True in the phases `Pending` and `Scaling`. Its reason is `Reconciling`,
     * `Stable`, `RegistryRequired`, or a cause that holds up the operator. */
    put(to, "Progressing", progressing, progressing ? "Reconciling" : "Stable", status->phase);
    put_suspended(to);
    put_restored(to);
    if (is_done || is_stalled)
        drop(to, OP_CONDITION_RECONCILING);
    else
        put_reconciling(to, wait);
    if (is_stalled)
        put_stalled(to, pods, wait);
    else
        drop(to, OP_CONDITION_STALLED);
}

void op_status_compute(const struct cc_cocoonset *set, const struct op_pods *pods, const char *phase,
                       struct cc_wall now, struct cc_arena *arena, struct cc_cocoonset_status *ret) {
    struct cc_cocoonset_status status = {
        .observed_generation = set->base.meta.generation,
        .desired_agents = set->agent.replicas < INT32_MAX ? 1 + set->agent.replicas : INT32_MAX,
        .desired_toolboxes = (int32_t)set->toolbox_count,
        .replicas = (int32_t)pods->sub_agent_count,
        .selector =
            cc_arena_printf(arena, CC_KEY_SET_NAME "=%s," CC_KEY_ROLE "=" CC_ROLE_SUB_AGENT, set->base.meta.name),
        .guests = set->status.guests,
        .guest_count = set->status.guest_count,
        .losses = set->status.losses,
        .loss_count = set->status.loss_count,
        .summary = op_summary_compute(set, pods, arena),
    };
    list_agents(pods, arena, &status);
    list_toolboxes(pods, arena, &status);
    status.phase = phase ? phase : op_derived_phase(&status, pods->main != NULL);
    put_conditions(&(struct writer){set, &status, now, arena}, pods);
    op_environment_put_condition(set, pods, now, arena, &status);
    op_network_put_condition(set, pods, now, arena, &status);
    *ret = status;
}

/* What has stalled a set stays its reason. */
static bool takes_explanation(const struct cc_condition *condition) {
    return cc_text_equal(condition->type, OP_CONDITION_RECONCILING) ||
           (cc_text_equal(condition->type, OP_CONDITION_STALLED) && op_wait_kind_of(condition->reason) == OP_WAIT_NONE);
}

void op_status_explain(struct cc_cocoonset_status *status, const char *reason, const char *message, bool why_not_ready,
                       struct cc_arena *arena) {
    for (size_t i = 0; i < status->condition_count; i++) {
        struct cc_condition *condition = &status->conditions[i];
        if (cc_text_equal(condition->type, "Progressing") || (why_not_ready && takes_explanation(condition))) {
            condition->reason = reason;
            condition->message = message;
        } else if (why_not_ready && cc_text_equal(condition->type, "Ready") &&
                   cc_text_equal(condition->status, "False")) {
            condition->message = cc_arena_printf(arena, "%s: %s", condition->message, message);
        }
    }
}
