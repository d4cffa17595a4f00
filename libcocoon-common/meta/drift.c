#include "meta/drift.h"

#include "base/quantity.h"
#include "base/text.h"
#include "meta/mounts.h"

/* Whatever we cannot judge counts as a match: a wrong "no" deletes a VM, a wrong "yes" costs a late update. */

enum field {
    IMAGE,
    MODE,
    OS,
    STORAGE,
    NETWORK,
    NO_NETWORK,
    SNAPSHOT_POLICY,
    FORK_FROM,
    CONN_TYPE,
    BACKEND,
    PROBE_PORT,
    MANAGED,
    FORCE_PULL,
    NO_DIRECT_IO,
    CPU,
    MEMORY,
    MOUNTS,
    STATIC_VM_ID,
    STATIC_IP,
    VNC_PORT,
    POOL,
    SERVICE_ACCOUNT,
    ENV_FROM,
    ENV,
    CLASS,
    FIELD_COUNT,
};
static const struct {
    const char *name;
    enum cc_drift needs;
} FIELDS[FIELD_COUNT] = {
    [IMAGE] = {"image", CC_DRIFT_VM},
    [MODE] = {"mode", CC_DRIFT_VM},
    [OS] = {"os", CC_DRIFT_VM},
    [STORAGE] = {"storage", CC_DRIFT_BOOT},
    [NETWORK] = {"network", CC_DRIFT_POD},
    [NO_NETWORK] = {"network", CC_DRIFT_BOOT},
    [SNAPSHOT_POLICY] = {"snapshotPolicy", CC_DRIFT_NONE},
    [FORK_FROM] = {"fork-from", CC_DRIFT_VM},
    [CONN_TYPE] = {"connType", CC_DRIFT_NONE},
    [BACKEND] = {"backend", CC_DRIFT_VM},
    [PROBE_PORT] = {"probePort", CC_DRIFT_NONE},
    [MANAGED] = {"managed", CC_DRIFT_VM},
    [FORCE_PULL] = {"forcePull", CC_DRIFT_NONE},
    [NO_DIRECT_IO] = {"noDirectIO", CC_DRIFT_POD},
    [CPU] = {"cpu", CC_DRIFT_BOOT},
    [MEMORY] = {"memory", CC_DRIFT_BOOT},
    [MOUNTS] = {"mounts", CC_DRIFT_BOOT},
    [STATIC_VM_ID] = {"staticVMID", CC_DRIFT_VM},
    [STATIC_IP] = {"staticIP", CC_DRIFT_VM},
    [VNC_PORT] = {"vncPort", CC_DRIFT_VM},
    [POOL] = {CC_DRIFT_REASON_POOL, CC_DRIFT_POD},
    [SERVICE_ACCOUNT] = {"serviceAccountName", CC_DRIFT_POD},
    [ENV_FROM] = {"envFrom", CC_DRIFT_POD},
    [ENV] = {"env", CC_DRIFT_POD},
    [CLASS] = {"snapshotCompatibilityClass", CC_DRIFT_VM},
};

struct subject {
    const struct cc_cocoonset *set;
    const struct cc_toolbox_spec *toolbox;
    int32_t slot;
    const struct cc_pod *pod;
};

bool cc_quantity_matches(const char *wanted, const char *present) {
    struct cc_quantity a, b;

    if (!*wanted || !*present)
        return !*wanted && !*present;
    if (cc_quantity_parse(wanted, &a, NULL) < 0 || cc_quantity_parse(present, &b, NULL) < 0)
        return true;
    /* The API server rounds what a pod asks for up to thousandths. */
    return cc_quantity_compare(&a, &b) == 0 ||
           (cc_quantity_millis(&a) == cc_quantity_millis(&b) && cc_quantity_millis(&a) < INT64_MAX);
}

/* Only what the spec names is compared: the rest is what a LimitRange or the API server put there. Without a request of
 * its own a container asks for its limit. */
bool cc_compute_matches(struct cc_compute wanted, struct cc_compute present) {
    const char *request = cc_text_or(wanted.request, wanted.limit);

    return (!*wanted.limit || cc_quantity_matches(wanted.limit, present.limit)) &&
           (!*request || cc_quantity_matches(request, cc_text_or(present.request, present.limit)));
}

/* A pod from before the class existed is adopted; its next recreate brings the selector. Lifecycle `failed` does not
 * end that while the pod may hold a guest (decision 93). */
static bool is_same_class(const char *wanted, const char *present, const struct cc_pod *pod) {
    if (!*present && (!cc_pod_is_terminal(pod) || cc_pod_may_hold_guest(pod)))
        return true;
    return cc_text_equal(wanted, present);
}

/* One bit for each field that differs. */
static unsigned compare(const struct subject *subject, const struct cc_built_from *wanted,
                        const struct cc_built_from *present) {
    const struct cc_toolbox_spec *toolbox = subject->toolbox;
    const struct cc_vm_spec *a = &wanted->vm, *b = &present->vm;
    bool has_container = cc_pod_agent_container(subject->pod) != NULL;
    bool is_static = toolbox && cc_toolbox_is_static(toolbox);
    struct cc_vm_runtime runtime;
    unsigned differences = 0;

    cc_vm_runtime_parse(&subject->pod->base.meta.annotations, &runtime);
    const bool is_same[FIELD_COUNT] = {
        [IMAGE] = cc_text_equal(a->image, b->image),
        [MODE] = cc_text_equal(a->mode, b->mode),
        [OS] = cc_text_equal(a->os, b->os),
        [STORAGE] = cc_quantity_matches(a->storage, b->storage),
        [NETWORK] = cc_text_is_empty(a->network) || cc_text_equal(a->network, b->network),
        [NO_NETWORK] = !cc_text_is_empty(a->network) || cc_text_is_empty(b->network),
        [SNAPSHOT_POLICY] = cc_text_equal(a->snapshot_policy, b->snapshot_policy),
        /* A sub-agent keeps the VM that it was forked from. */
        [FORK_FROM] = (!toolbox && subject->slot > 0) || !*b->fork_from,
        [CONN_TYPE] = cc_text_equal(a->conn_type, b->conn_type),
        [BACKEND] = cc_text_equal(a->backend, b->backend),
        [PROBE_PORT] = cc_text_equal(a->probe_port, b->probe_port),
        [MANAGED] = a->managed == b->managed,
        [FORCE_PULL] = a->force_pull == b->force_pull,
        [NO_DIRECT_IO] = a->no_direct_io == b->no_direct_io,
        [CPU] = !has_container || cc_compute_matches(wanted->cpu, present->cpu),
        [MEMORY] = !has_container || cc_compute_matches(wanted->memory, present->memory),
        [MOUNTS] =
            toolbox || cc_text_equal(subject->set->agent.vm.mounts, cc_pod_annotation(subject->pod, CC_KEY_MOUNTS)),
        [STATIC_VM_ID] = !is_static || cc_text_equal(toolbox->static_vm_id, runtime.vm_id),
        [STATIC_IP] = !is_static || cc_text_equal(toolbox->static_ip, runtime.ip),
        /* The factory writes no port that is not positive. */
        [VNC_PORT] = !is_static || (toolbox->vnc_port > 0 ? toolbox->vnc_port : 0) == runtime.vnc_port,
        [POOL] = cc_text_equal(wanted->pool, present->pool),
        [SERVICE_ACCOUNT] = toolbox || cc_text_equal(wanted->service_account, present->service_account),
        [ENV_FROM] = toolbox || !has_container || cc_text_equal(wanted->env_from, present->env_from),
        [ENV] = toolbox || cc_text_equal(wanted->env, present->env),
        [CLASS] = is_same_class(wanted->snapshot_class, present->snapshot_class, subject->pod),
    };
    for (unsigned field = 0; field < FIELD_COUNT; field++)
        differences |= is_same[field] ? 0 : 1U << field;
    return differences;
}

static unsigned differences_of(const struct subject *subject, const char *record) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_built_from wanted, present;

    if (cc_built_from_spec(subject->set, subject->toolbox, &arena, &wanted, NULL) != 0)
        return 0;
    cc_built_from_pod(subject->pod, &arena, &present);
    unsigned differences = compare(subject, &wanted, &present);

    if (differences != 0 && cc_built_from_parse(record, &arena, &present))
        differences &= compare(subject, &wanted, &present);
    return differences;
}

static unsigned drifted_fields(struct subject subject) {
    return differences_of(&subject, cc_pod_annotation(subject.pod, CC_KEY_BUILT_FROM));
}

enum cc_drift cc_pod_drift(const struct cc_cocoonset *set, const struct cc_toolbox_spec *toolbox, int32_t slot,
                           const struct cc_pod *pod, const char **ret_reason) {
    unsigned differences = drifted_fields((struct subject){set, toolbox, slot, pod});
    enum cc_drift drift = CC_DRIFT_NONE;

    for (unsigned field = 0; field < FIELD_COUNT; field++) {
        /* Among its equals the pool is named, because not every guest can change it. */
        if (!(differences & (1U << field)) || FIELDS[field].needs < drift ||
            (FIELDS[field].needs == drift && field != POOL))
            continue;
        drift = FIELDS[field].needs;
        if (ret_reason)
            *ret_reason = FIELDS[field].name;
    }
    return drift;
}

bool cc_pod_has_size_drift(const struct cc_cocoonset *set, const struct cc_toolbox_spec *toolbox, int32_t slot,
                           const struct cc_pod *pod) {
    return drifted_fields((struct subject){set, toolbox, slot, pod}) &
           (1U << CPU | 1U << MEMORY | 1U << STORAGE | 1U << MOUNTS);
}

bool cc_pod_has_dropped_network(const struct cc_cocoonset *set, const struct cc_toolbox_spec *toolbox, int32_t slot,
                                const struct cc_pod *pod) {
    return drifted_fields((struct subject){set, toolbox, slot, pod}) & (1U << NO_NETWORK);
}

static bool matches(struct subject subject, const char **ret_reason) {
    unsigned differences = differences_of(&subject, NULL);

    if (differences != 0 && ret_reason)
        *ret_reason = FIELDS[__builtin_ctz(differences)].name;
    return differences == 0;
}

bool cc_agent_pod_matches(const struct cc_cocoonset *set, int32_t slot, const struct cc_pod *pod,
                          const char **ret_reason) {
    return matches((struct subject){set, NULL, slot, pod}, ret_reason);
}

bool cc_toolbox_pod_matches(const struct cc_cocoonset *set, const struct cc_toolbox_spec *toolbox,
                            const struct cc_pod *pod, const char **ret_reason) {
    return matches((struct subject){set, toolbox, 0, pod}, ret_reason);
}
