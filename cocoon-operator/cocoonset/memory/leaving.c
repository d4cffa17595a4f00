#include "cocoonset/memory/leaving.h"

#include "api/cocoonhibernation.h"
#include "base/text.h"
#include "cocoonset/pass/set_writes.h"
#include "meta/vm_spec.h"
#include "pods/live.h"
#include "store/copies.h"

static void add(struct op_pass *pass, struct cc_strlist *names, const char *vm_name) {
    if (!cc_text_is_empty(vm_name) && !op_reclaim_has(&pass->record, vm_name))
        cc_strlist_add_unique(names, &pass->arena, vm_name);
}

/* No status lists a pod that is being deleted, nor does a spec need to ask for it again. */
static bool add_sleepers_on_their_way(struct op_pass *pass, struct cc_strlist *names) {
    bool changed = false;
    struct op_pods pods;
    op_pass_all_pods(pass, &pods);
    for (size_t i = 0; i < pods.count; i++) {
        const struct cc_pod *pod = pods.items[i].pod;
        const char *vm_name = cc_arena_strdup(&pass->arena, cc_pod_annotation(pod, CC_KEY_VM_NAME));
        if (!cc_object_is_deleting(&pod->base.meta) || !cc_pod_is_hibernating(pod) || !cc_pod_is_managed(pod) ||
            cc_text_is_empty(vm_name))
            continue;
        if (cc_is_older_vm_name(op_pass_namespace(pass), pod->base.meta.name, vm_name))
            changed |= op_pass_record(pass, vm_name, OP_VM_ON_SNAPSHOT); /* op_pass_vm_name finds it there */
        else
            add(pass, names, vm_name);
    }
    op_pods_done(&pods);
    return changed;
}

static bool is_slot_of_spec(const struct op_pass *pass, const char *vm_name) {
    int32_t slot = cc_agent_slot_of_any_form(op_pass_namespace(pass), op_pass_set_name(pass), vm_name);
    return slot > 0 && slot <= pass->set->agent.replicas;
}

/* A sub-agent of the spec whose pod has vanished is restored in any case; listing it makes an older operator do the
 * same. One that was scaled away returns as a new fork, unless a CocoonHibernation may have hibernated it. */
static bool follow_recorded(struct op_pass *pass) {
    const struct cc_reclaim_record *record = &pass->record;
    struct op_pods_by_vm by_vm = op_pods_sort_by_vm(&pass->pods, &pass->arena);
    bool changed = false;
    for (size_t i = 0; i < record->vms.count; i++) {
        const char *vm_name = record->vms.items[i];
        const struct op_owned_pod *owned = op_pods_by_vm_find(&by_vm, vm_name);
        if (owned && !cc_flag_is_set(&owned->pod->base.meta.annotations, CC_KEY_DISCARD_SNAPSHOT))
            changed |= op_pass_record(pass, vm_name, OP_VM_ON_DISCARD_CANCELLED);
        if (owned || !op_pass_registry(pass) || op_reclaim_state(record, vm_name) != OP_VM_RECORDED)
            continue;
        int32_t slot = cc_agent_slot_of_any_form(op_pass_namespace(pass), op_pass_set_name(pass), vm_name);
        if (slot > 0 && slot <= pass->set->agent.replicas)
            changed |= op_pass_record(pass, vm_name, OP_VM_ON_POD_GONE);
        else if (slot > 0 &&
                 !op_pass_hold(pass, cc_agent_pod_name(op_pass_set_name(pass), slot, &pass->arena)).may_have_snapshot)
            changed |= op_pass_record(pass, vm_name, OP_VM_ON_DISCARD);
    }
    return changed;
}

static void add_former_slot(struct op_pass *pass, struct cc_strlist *names, const char *pod_name) {
    if (!op_is_managed_slot(pass->set, pod_name) && !op_pods_find(&pass->pods, pod_name))
        add(pass, names, op_pass_vm_name(pass, pod_name));
}

static void add_unwanted(struct op_pass *pass, struct cc_strlist *names) {
    const struct cc_cocoonset *set = pass->set;
    for (size_t i = 0; i < set->status.agent_count; i++) {
        const struct cc_agent_status *agent = &set->status.agents[i];
        if (agent->slot > set->agent.replicas && !op_pods_find(&pass->pods, agent->pod_name))
            add(pass, names, agent->vm_name);
    }
    for (size_t i = 0; i < set->status.toolbox_count; i++) {
        const struct cc_toolbox_status *toolbox = &set->status.toolboxes[i];
        const struct cc_toolbox_spec *wanted;
        if (!op_is_in_spec(set, &(struct op_owned_pod){.kind = OP_POD_TOOLBOX, .toolbox = toolbox->name}, &wanted) &&
            !op_pods_find(&pass->pods, toolbox->pod_name))
            add(pass, names, toolbox->vm_name);
    }
    for (size_t i = 0; i < set->status.guest_count; i++)
        add_former_slot(pass, names, set->status.guests[i].pod_name);
    /* A lost guest may have left a base. */
    for (size_t i = 0; i < set->status.loss_count; i++)
        add_former_slot(pass, names, set->status.losses[i].pod_name);
    struct cc_strlist recorded = {0}, restored = {0};
    if (op_memory_is_on(pass) && op_memory_is_restored(pass))
        op_managed_slots(set, &pass->arena, &restored);
    else if (op_memory_is_on(pass))
        op_record_add_former_slots(&pass->memories, &pass->arena, &recorded);
    for (size_t i = 0; i < recorded.count; i++)
        add_former_slot(pass, names, recorded.items[i]);
    /* A guest that the backup does not know may leave the spec before the registry has shown its snapshot. */
    for (size_t i = 0; i < restored.count && restored.count <= OP_RECORD_ENTRIES_MAX; i++)
        add(pass, names, op_pass_vm_name(pass, restored.items[i]));
}

/* Of pods that are there: being woken, and the record does not know. */
static bool is_waking(const struct op_pass *pass, const struct cc_pod *pod) {
    return cc_pod_is_managed(pod) && !cc_pod_is_hibernating(pod) && !op_pod_is_awake(pod) &&
           !op_reclaim_has(&pass->record, cc_pod_annotation(pod, CC_KEY_VM_NAME));
}

static bool take_over(struct op_pass *pass) {
    bool changed = false;
    const struct cc_object_list *listed = op_pass_hibernations(pass);
    for (size_t i = 0; i < listed->count; i++) {
        const char *vm_name = cc_cocoonhibernation_of(listed->items[i])->vm_name;
        if (!cc_object_is_deleting(&listed->items[i]->meta) || cc_text_is_empty(vm_name))
            continue;
        const struct op_owned_pod *owned = op_pods_find_vm(&pass->pods, vm_name);
        if (owned && is_waking(pass, owned->pod))
            changed |=
                op_pass_record(pass, vm_name, is_slot_of_spec(pass, vm_name) ? OP_VM_ON_POD_GONE : OP_VM_ON_SNAPSHOT);
    }
    return changed;
}

/* Only then can a CocoonHibernation that is going leave something: a settled pass lists none. */
static bool is_any_pod_down(const struct op_pass *pass) {
    for (size_t i = 0; i < pass->pods.count; i++)
        if (!op_pod_is_awake(pass->pods.items[i].pod) && !cc_pod_is_hibernating(pass->pods.items[i].pod))
            return true;
    return false;
}

int op_stash_unwanted(struct op_pass *pass, struct cc_err *err) {
    struct cc_strlist names = {0};
    if (op_pass_registry(pass) && pass->set->has_spec)
        add_unwanted(pass, &names);
    return names.count > 0 ? op_pass_stash(pass, &names, err) : 0;
}

int op_take_care_of_leaving(struct op_pass *pass, struct cc_err *err) {
    struct cc_strlist names = {0};
    if (!pass->set->has_spec)
        return 0;
    bool changed = follow_recorded(pass);
    changed |= op_pass_registry(pass) && add_sleepers_on_their_way(pass, &names);
    if (op_pass_registry(pass) && is_any_pod_down(pass))
        changed |= take_over(pass);
    int rc = changed ? op_pass_store(pass, err) : 0;
    if (rc == 0 && names.count > 0)
        rc = op_pass_stash(pass, &names, err);
    return rc == 0 ? 0 : cc_err_wrap(err, "keep the snapshots that are left to the set");
}
