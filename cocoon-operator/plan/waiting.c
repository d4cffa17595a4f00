#include "plan/waiting.h"

#include "base/alloc.h"
#include "base/text.h"
#include "meta/credentials.h"
#include "guest/state.h"
#include "meta/disk_pressure.h"
#include "meta/memory_pressure.h"
#include "meta/mounts.h"
#include "meta/platform.h"
#include "meta/pod_reason.h"
#include "meta/program.h"
#include "meta/vm_spec.h"

#define NEVER INT64_MAX
#define SILENT_HOST                                                                                                    \
    ". Its host is silent, and may still run the guest. For a failover, an administrator must first make sure that "   \
    "the host is powered off, and then taint its own Node with "                                                       \
    "node.kubernetes.io/out-of-service=nodeshutdown:NoExecute"

/* Reason NodeNotResponding (Waiting): The node in the message is not Ready, or has not acknowledged a change of the pod
 * for 30 seconds. */
/* Reason PodFailed (Waiting): The pod's node reports a failure, which the message quotes. */
/* Reason PodUnschedulable (Waiting): No node has capacity. The message quotes the scheduler, and says so if the guest
 * waits in the registry. */
/* Reason PodHibernating (Waiting): A VM is being hibernated. */
/* Reason PodHibernated (Waiting): A CocoonHibernation or a migration has hibernated a VM. */
/* Reason PodNotReady (Waiting): A pod is starting. */
/* Reason PodMissing (Waiting): A pod has yet to be created. */
/* Reason ScalingDown (Waiting): A pod has yet to be removed. */
static const char *const REASONS[OP_WAIT_KIND_COUNT] = {
    [OP_WAIT_NONE] = "",
    [OP_WAIT_SURPLUS] = "ScalingDown",
    [OP_WAIT_MISSING] = "PodMissing",
    [OP_WAIT_NOT_READY] = "PodNotReady",
    [OP_WAIT_HIBERNATED] = "PodHibernated",
    [OP_WAIT_HIBERNATING] = "PodHibernating",
    [OP_WAIT_UNSCHEDULABLE] = "PodUnschedulable",
    [OP_WAIT_MEMORY] = CC_REASON_MEMORY_PRESSURE,
    [OP_WAIT_DISK_FULL] = CC_REASON_DISK_FULL,
    [OP_WAIT_FAILED] = "PodFailed",
    [OP_WAIT_NODE] = "NodeNotResponding",
};

const char *op_wait_reason(enum op_wait_kind kind) {
    return REASONS[kind];
}

enum op_wait_kind op_wait_kind_of(const char *reason) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(REASONS); i++)
        if (cc_text_equal(reason, REASONS[i]))
            return (enum op_wait_kind)i;
    return OP_WAIT_NONE;
}

static const struct cc_condition *condition_of(const struct cc_pod *pod, const char *type) {
    return cc_condition_find(pod->conditions, pod->condition_count, type);
}

bool op_pod_lacks_space(const struct cc_pod *pod) {
    const struct cc_condition *ready = condition_of(pod, "Ready");
    return ready && cc_text_equal(ready->reason, CC_REASON_DISK_FULL);
}

const char *op_pod_stop(const struct cc_pod *pod) {
    const struct cc_condition *ready = condition_of(pod, "Ready");
    bool is_stopped = ready && (cc_text_equal(ready->reason, CC_REASON_DISK_ERROR) ||
                                cc_text_equal(ready->reason, CC_REASON_VM_FROZEN) ||
                                cc_text_equal(ready->reason, CC_REASON_MEMORY_PRESSURE));
    return is_stopped ? ready->message : NULL;
}

static bool holds(const struct cc_pod *pod, const char *type) {
    const struct cc_condition *condition = condition_of(pod, type);
    return condition && cc_text_equal(condition->status, "True");
}

/* Each retry of a node takes the lifecycle state out of `failed`, while the pod's status keeps the error. */
const char *op_pod_failure(const struct cc_pod *pod) {
    if (cc_pod_is_lifecycle_failed(pod))
        return cc_text_or(cc_pod_annotation(pod, CC_KEY_LIFECYCLE_MESSAGE), pod->message);
    if (cc_pod_is_failed(pod))
        return cc_text_or(pod->message, pod->reason);
    return cc_text_equal(pod->reason, "ProviderFailed") && !cc_pod_is_ready(pod) ? pod->message : NULL;
}

/* --- nodes -------------------------------------------------------------------------------------------------------- */

/* For a Node that is not Ready the node lifecycle controller sets only Ready to False, and gives no reason. A node
 * itself writes Ready and ContainersReady together. */
static bool is_marked_by_node_controller(const struct cc_pod *pod) {
    return !cc_pod_is_ready(pod) && holds(pod, "ContainersReady");
}

/* A node that creates or hibernates the VM reports a later generation only when that has ended. */
static bool is_unacknowledged(const struct cc_cocoonset *set, const struct cc_pod *pod) {
    struct cc_lifecycle lifecycle;
    cc_lifecycle_parse(&pod->base.meta.annotations, &lifecycle);
    if (!cc_pod_is_managed(pod) || cc_text_is_empty(pod->node_name) || cc_pod_is_failed(pod) ||
        cc_text_equal(lifecycle.state, CC_STATE_CREATING) || cc_text_equal(lifecycle.state, CC_STATE_HIBERNATING))
        return false;
    /* A node that refuses a pod responds with the status alone, and writes no lifecycle state. */
    if (cc_text_is_empty(lifecycle.state) && op_pod_failure(pod))
        return false;
    return (cc_cocoonset_is_suspended(set) || cc_pod_is_hibernating(pod) || !cc_pod_is_ready(pod)) &&
           lifecycle.observed_generation < cc_generation_of(&pod->base.meta.annotations, CC_KEY_GENERATION);
}

/* A node that has been named stays named when Reconciling and Stalled replace each other. */
static int64_t waiting_since_ns(const struct cc_cocoonset *set, struct cc_wall now) {
    const struct cc_cocoonset_status *status = &set->status;
    const struct cc_condition *present =
        cc_condition_find(status->conditions, status->condition_count, OP_CONDITION_RECONCILING);
    if (!present)
        present = cc_condition_find(status->conditions, status->condition_count, OP_CONDITION_STALLED);
    if (!present || present->observed_generation != set->base.meta.generation)
        return now.ns;
    return op_wait_kind_of(present->reason) == OP_WAIT_NODE ? 0 : present->last_transition.ns;
}

/* Until the pod's node is overdue: 0 = it is, NEVER = nothing is expected of it. */
static int64_t patience_left_ms(const struct cc_cocoonset *set, const struct cc_pod *pod, struct cc_wall now) {
    if (!is_unacknowledged(set, pod))
        return NEVER;
    const struct cc_condition *scheduled = condition_of(pod, "PodScheduled");
    int64_t bound_ns = scheduled ? scheduled->last_transition.ns : pod->base.meta.creation.ns;
    int64_t since_ns = waiting_since_ns(set, now);
    int64_t waited_ms = now.ns / CC_NS_PER_MS - (bound_ns > since_ns ? bound_ns : since_ns) / CC_NS_PER_MS;
    return waited_ms >= OP_NODE_RESPONSE_MS ? 0 : OP_NODE_RESPONSE_MS - waited_ms;
}

int64_t op_wait_recheck_ms(const struct cc_cocoonset *set, const struct op_pods *pods, struct cc_wall now) {
    int64_t least = NEVER;
    for (size_t i = 0; i < pods->count; i++) {
        int64_t left_ms = patience_left_ms(set, pods->items[i].pod, now);
        if (left_ms > 0 && left_ms < least)
            least = left_ms;
    }
    return least == NEVER ? 0 : least;
}

/* --- one pod ------------------------------------------------------------------------------------------------------ */

static bool lacks_memory(const struct cc_pod *pod) {
    if (op_pod_failure(pod))
        return cc_pod_reason(pod) == CC_POD_REASON_MEMORY_PRESSURE;
    return op_pod_stop(pod) && cc_pod_is_paused_for_memory(pod);
}

static enum op_wait_kind kind_of(const struct cc_cocoonset *set, const struct op_owned_pod *owned, struct cc_wall now) {
    const struct cc_pod *pod = owned->pod;
    const struct cc_toolbox_spec *toolbox;
    bool is_to_hibernate = cc_pod_is_managed(pod) &&
                           (cc_cocoonset_is_suspended(set) || (cc_pod_is_hibernating(pod) && !cc_pod_is_ready(pod)));
    if (cc_cocoonset_is_suspended(set) && (!cc_pod_is_managed(pod) || cc_pod_is_failed(pod)))
        return OP_WAIT_NONE;
    if (is_marked_by_node_controller(pod) || patience_left_ms(set, pod, now) == 0)
        return OP_WAIT_NODE;
    if (lacks_memory(pod))
        return OP_WAIT_MEMORY;
    if (op_pod_failure(pod))
        return cc_pod_reason(pod) == CC_POD_REASON_DISK_FULL ? OP_WAIT_DISK_FULL : OP_WAIT_FAILED;
    if (op_pod_lacks_space(pod))
        return OP_WAIT_DISK_FULL;
    if (cc_pod_unschedulable(pod))
        return OP_WAIT_UNSCHEDULABLE;
    if (is_to_hibernate && op_pod_has_vm(pod))
        return OP_WAIT_HIBERNATING;
    if (is_to_hibernate)
        return cc_cocoonset_is_suspended(set) ? OP_WAIT_NONE : OP_WAIT_HIBERNATED;
    if (owned->kind != OP_POD_OTHER && set->has_spec && !op_is_in_spec(set, owned, &toolbox))
        return OP_WAIT_SURPLUS;
    return cc_pod_program_is_ready(pod) || owned->kind == OP_POD_OTHER ? OP_WAIT_NONE : OP_WAIT_NOT_READY;
}

static const char *quote(const char *text, struct cc_arena *arena) {
    char *bounded cc_cleanup(cc_free_p) =
        cc_utf8_publishable(cc_text_or(text, "no cause was reported"), OP_WAIT_QUOTE_BYTES_MAX);
    return cc_arena_strdup(arena, bounded);
}

static const char *describe_not_ready(const struct cc_pod *pod, struct cc_arena *arena) {
    const struct cc_condition *problem = cc_pod_program_problem(pod);
    if (cc_pod_is_ready(pod) && !cc_pod_program_is_ready(pod))
        return cc_arena_printf(arena, "has a command or readinessProbe that node %s has not confirmed", pod->node_name);
    const char *cause = problem ? problem->message : op_pod_stop(pod);
    return cause ? cc_arena_printf(arena, "is not Ready: %s", quote(cause, arena)) : "is not Ready";
}

static const char *describe_platform(const struct cc_pod *pod, struct cc_arena *arena) {
    const char *platform = cc_pod_annotation(pod, CC_KEY_PLATFORM);
    return *platform
               ? cc_arena_printf(arena, " Its snapshot needs %s.", quote(cc_platform_describe(platform, arena), arena))
               : "";
}

/* What follows "pod NAME ". */
static const char *describe(enum op_wait_kind kind, const struct cc_pod *pod, struct cc_arena *arena) {
    const char *node = pod->node_name;
    switch (kind) {
    case OP_WAIT_NODE:
        return cc_arena_printf(arena,
                               "waits for node %s, which does not respond: check `kubectl describe node %s`, and start "
                               "its host or vk-cocoon there",
                               node, node);
    case OP_WAIT_FAILED:
        return cc_arena_printf(arena, "has failed: %s", quote(op_pod_failure(pod), arena));
    case OP_WAIT_MEMORY:
    case OP_WAIT_DISK_FULL:
        return cc_arena_printf(
            arena, "on node %s: %s", node,
            quote(op_pod_failure(pod) ? op_pod_failure(pod) : condition_of(pod, "Ready")->message, arena));
    case OP_WAIT_UNSCHEDULABLE:
        return cc_arena_printf(
            arena, "cannot be scheduled%s%s: %s%s",
            cc_strmap_has(&pod->node_selector, CC_KEY_EGRESS_CREDENTIALS)
                ? " on a Node with the label " CC_KEY_EGRESS_CREDENTIALS ", which its credentials need"
            : cc_strmap_has(&pod->node_selector, CC_KEY_MOUNTS_IMAGES)
                ? " on a Node with the label " CC_KEY_MOUNTS_IMAGES ", which its mounts need"
                : "",
            cc_flag_is_set(&pod->base.meta.annotations, CC_KEY_RESTORE) ? ", and its guest waits in the registry" : "",
            quote(cc_pod_unschedulable(pod), arena), describe_platform(pod, arena));
    case OP_WAIT_HIBERNATING:
        return cc_arena_printf(arena, "is being hibernated on node %s", node);
    case OP_WAIT_HIBERNATED:
        return "is hibernated";
    case OP_WAIT_SURPLUS:
        return "is no longer in the spec and is being removed";
    default:
        return describe_not_ready(pod, arena);
    }
}

/* --- the set ------------------------------------------------------------------------------------------------------ */

/* The first pod of the most important kind. */
struct choice {
    enum op_wait_kind kind;
    const struct op_owned_pod *owned;
    size_t others;
};

static void consider(struct choice *choice, enum op_wait_kind kind, const struct op_owned_pod *owned) {
    if (kind > choice->kind)
        *choice = (struct choice){.kind = kind, .owned = owned};
    else if (kind == choice->kind)
        choice->others++;
}

static struct op_wait wait_of(const struct choice *choice, struct cc_arena *arena) {
    if (!choice->owned)
        return (struct op_wait){OP_WAIT_NONE, ""};
    const struct cc_pod *pod = choice->owned->pod;
    const char *others = choice->others > 0 ? cc_arena_printf(arena, " (and %zu more)", choice->others) : "";
    /* A hibernated guest resumes elsewhere without a failover. */
    const char *remedy = choice->owned->is_on_silent_node && !op_pod_reports_hibernated(pod) ? SILENT_HOST : "";
    return (struct op_wait){choice->kind, cc_arena_printf(arena, "pod %s%s %s%s", pod->base.meta.name, others,
                                                          describe(choice->kind, pod, arena), remedy)};
}

/* NULL when every pod of the spec exists. */
static const char *first_missing(const struct cc_cocoonset *set, const struct op_pods *pods, struct cc_arena *arena) {
    int32_t slot = pods->main ? 1 : 0;
    for (size_t i = 0; i < pods->sub_agent_count && pods->sub_agents[i]->slot == slot && slot < INT32_MAX; i++)
        slot++;
    if (slot == 0 || slot <= set->agent.replicas)
        return cc_agent_pod_name(set->base.meta.name, slot, arena);
    for (size_t i = 0; i < set->toolbox_count; i++)
        if (!op_pods_toolbox(pods, set->toolboxes[i].name))
            return cc_toolbox_pod_name(set->base.meta.name, set->toolboxes[i].name, arena);
    return NULL;
}

struct op_wait op_wait_find(const struct cc_cocoonset *set, const struct op_pods *pods, struct cc_wall now,
                            struct cc_arena *arena) {
    struct choice choice = {0};
    for (size_t i = 0; i < pods->count; i++)
        consider(&choice, kind_of(set, &pods->items[i], now), &pods->items[i]);
    const char *missing =
        choice.kind < OP_WAIT_MISSING && !cc_cocoonset_is_suspended(set) ? first_missing(set, pods, arena) : NULL;
    if (missing)
        return (struct op_wait){OP_WAIT_MISSING, cc_arena_printf(arena, "pod %s is missing or terminating", missing)};
    return wait_of(&choice, arena);
}
