#include "cocoonset/requests/deletion.h"

#include "base/json.h"
#include "base/text.h"
#include "cocoonset/act/pod_sync.h"
#include "cocoonset/memory/checkpoints.h"
#include "cocoonset/memory/deleted_set.h"
#include "cocoonset/memory/discards.h"
#include "cocoonset/memory/early_expiry.h"
#include "cocoonset/memory/garbage.h"
#include "cocoonset/memory/keep_latest.h"
#include "cocoonset/memory/late_writes.h"
#include "cocoonset/memory/lost_pods.h"
#include "cocoonset/memory/memory.h"
#include "cocoonset/memory/ownership.h"
#include "cocoonset/pass/late_creates.h"
#include "cocoonset/pass/live_pods.h"
#include "cocoonset/pass/pod_writes.h"
#include "cocoonset/pass/set_writes.h"
#include "cocoonset/requests/orphan_marker.h"
#include "kube/patch.h"
#include "meta/reclaim_index.h"
#include "meta/vm_spec.h"
#include "obs/log.h"
#include "oci/reference.h"
#include "pods/pending_copies.h"
#include "retention/base_sweeper.h"
#include "store/copies.h"
#include "store/tags.h"

#define OP_POD_GRACE_S 1  /* of the pods that we create */
#define DELETE_ATTEMPTS 5 /* on a pod that is written to meanwhile */
#define REFUSALS_WITHOUT_PAUSE 8
#define OP_FINALIZER_ORPHAN "orphan" /* of the API server, for --cascade=orphan */

static void add_name(struct cc_strlist *names, struct cc_arena *arena, const char *name) {
    if (!cc_text_is_empty(name))
        cc_strlist_add(names, arena, name);
}

void op_deletion_names(const struct cc_cocoonset *set, const struct cc_reclaim_record *record,
                       const struct op_pods *pods, struct cc_arena *arena, struct cc_strlist *ret) {
    struct cc_strlist names = {0};
    cc_delete_names_parse(cc_strmap_text(&set->base.meta.annotations, CC_KEY_DELETE_VM_NAMES), arena, &names);
    for (size_t i = 0; i < set->status.agent_count; i++)
        add_name(&names, arena, set->status.agents[i].vm_name);
    for (size_t i = 0; i < set->status.toolbox_count; i++)
        add_name(&names, arena, set->status.toolboxes[i].vm_name);
    /* A guest outlives its pod here, and the node may have written its tag while it deleted that pod. */
    for (size_t i = 0; i < set->status.guest_count; i++)
        if (!op_pods_find(pods, set->status.guests[i].pod_name))
            add_name(&names, arena,
                     cc_reclaim_vm_name(record, set->base.meta.namespace, set->status.guests[i].pod_name, arena));
    for (size_t i = 0; i < record->vms.count; i++)
        add_name(&names, arena, record->vms.items[i]);
    for (size_t i = 0; i < pods->count; i++)
        add_name(&names, arena, cc_pod_annotation(pods->items[i].pod, CC_KEY_VM_NAME));
    /* A released main has neither pod nor status, and whoever replaced the whole object took the rest away. */
    add_name(&names, arena, cc_agent_vm_name(set->base.meta.namespace, set->base.meta.name, 0, arena));
    cc_strlist_sort(&names);
    *ret = (struct cc_strlist){.items = names.items, .capacity = names.capacity};
    for (size_t i = 0; i < names.count; i++)
        if (ret->count == 0 || !cc_text_equal(ret->items[ret->count - 1], names.items[i]))
            ret->items[ret->count++] = names.items[i];
}

/* Every pod that goes causes a pass: asking all the others again each time would cost the square of their number. */
static bool is_on_its_way(const struct cc_object_meta *meta) {
    return cc_object_is_deleting(meta) && meta->deletion_grace_s >= 0 && meta->deletion_grace_s <= OP_POD_GRACE_S;
}

/* Of the version that the cache shows, and of a later one only when it is still the set's: the garbage collector of
 * `--cascade=orphan` may be through, its finalizer gone from the set, and the cache of the pods behind. */
CC_YIELDS static int delete_owned(struct op_pass *pass, struct op_owned_pod *owned, struct cc_err *err) {
    bool present = true;
    int rc = cc_object_is_deleting(&owned->pod->base.meta) ? 0 : op_sync_settings(pass, owned, err);
    /* The response to that patch is a later version too. */
    if (rc != 0 || !op_pod_is_owned(pass->set, owned->pod))
        return rc == CC_NOT_FOUND ? 0 : rc;
    rc = op_pass_delete_pod(pass, owned->pod, true, err);
    for (int attempt = 0; rc == CC_CONFLICT && attempt < DELETE_ATTEMPTS; attempt++) {
        rc = op_pass_read_pod(pass, owned, &present, err);
        if (rc != 0 || !present || !op_pod_is_owned(pass->set, owned->pod))
            return rc;
        rc = op_pass_delete_pod(pass, owned->pod, true, err);
    }
    return rc;
}

static bool has_pod_to_delete(const struct op_pass *pass) {
    for (size_t i = 0; i < pass->pods.count; i++)
        if (!cc_object_is_deleting(&pass->pods.items[i].pod->base.meta))
            return true;
    return false;
}

CC_YIELDS static int delete_pods(struct op_pass *pass, struct cc_reconcile_result *ret, struct cc_err *err) {
    bool may_overwrite = true;
    ret->requeue_after_ms = OP_REQUEUE_WAIT_MS;
    if (has_pod_to_delete(pass) && op_keep_earlier_latest(pass, &may_overwrite, err) != 0)
        return err->code;
    if (!may_overwrite)
        return 0;
    for (size_t i = 0; i < pass->pods.count; i++) {
        if (op_late_create_keeps_pod(pass, pass->pods.items[i].pod))
            continue;
        /* A longer grace period, as a user may have asked for, is cut to the pod's own by our DELETE. */
        int rc = is_on_its_way(&pass->pods.items[i].pod->base.meta) ? 0 : delete_owned(pass, &pass->pods.items[i], err);
        if (rc != 0)
            return rc;
    }
    return op_release_lost_pods(pass, err);
}

bool op_is_being_orphaned(const struct cc_object_meta *meta) {
    return cc_object_is_deleting(meta) && cc_strlist_has(&meta->finalizers, OP_FINALIZER_ORPHAN);
}

/* The garbage collector finished while no operator was watching. The status lists only pods that the set owned, so one
 * of them without an owner shows what kind of deletion this is. */
static bool was_orphaned(const struct cc_cocoonset *set, const struct cc_strlist *ownerless_vms) {
    for (size_t i = 0; i < set->status.agent_count; i++)
        if (cc_strlist_has(ownerless_vms, cc_text_or(set->status.agents[i].vm_name, "")))
            return true;
    for (size_t i = 0; i < set->status.toolbox_count; i++)
        if (cc_strlist_has(ownerless_vms, cc_text_or(set->status.toolboxes[i].vm_name, "")))
            return true;
    return false;
}

/* The names come from annotations that anybody may write who may edit the set, and the registry is everybody's. */
static bool is_ours(const struct op_pass *pass, const struct cc_strlist *others, const char *vm_name) {
    return op_is_vm_of_set(&pass->fence.tenant, pass->fence.set, vm_name) && !cc_strlist_has(others, vm_name);
}

/* A hibernated VM has no guest for its node to save at the pod's deletion, so its snapshot becomes `:latest` first. A
 * crash in between leaves both tags on one manifest, and the next reconcile continues from there. If `:latest` is
 * another set's or cluster's, the snapshot stays under its present tag. */
CC_YIELDS static int drop_snapshot(struct op_pass *pass, struct op_collection *of, bool keeps_latest,
                                   struct cc_err *err) {
    enum op_tag_state hibernate = OP_TAG_OWN, latest = OP_TAG_ABSENT;
    int rc = keeps_latest ? op_tag_probe(of->registry, &of->user, of->vm_name, CC_TAG_HIBERNATE, &hibernate, err) : 0;
    if (rc == 0 && hibernate == OP_TAG_OWN && keeps_latest)
        rc = op_tag_probe(of->registry, &of->user, of->vm_name, CC_TAG_LATEST, &latest, err);
    bool drops_tag = hibernate == OP_TAG_OWN && latest != OP_TAG_FOREIGN;
    if (rc == 0 && drops_tag && keeps_latest)
        rc = op_keep_as_latest(pass, of->vm_name, &of->only_digest, err);
    if (rc == 0)
        rc = drops_tag ? op_collect_guest(of, err) : op_collect_pins(of, err);
    return rc == 0 ? 0 : cc_err_wrap(err, "drop %s:hibernate", of->vm_name);
}

/* A base holds a guest's memory too. */
CC_YIELDS static int drop_bases(struct op_pass *pass, const char *vm_name, bool keeps_latest, struct cc_err *err) {
    struct op_collection of = op_garbage_of(pass, vm_name);
    int rc = op_collect_base(&of, CC_TAG_BASE, err);
    if (rc == 0)
        rc = op_collect_base(&of, CC_TAG_RESUMED_BASE, err);
    if (rc == 0 && cc_agent_slot_of_any_form(op_pass_namespace(pass), op_pass_set_name(pass), vm_name) == 0)
        rc = op_collect_base(&of, CC_TAG_FORK_BASE, err);
    if (rc == 0 && !keeps_latest)
        rc = op_collect_base(&of, CC_TAG_BASE_OF CC_TAG_LATEST, err);
    op_garbage_report(pass, &of);
    return rc;
}

/* So that the recorded snapshot is the one that becomes `:latest`. */
CC_YIELDS static int repair_tags(struct op_pass *pass, const struct cc_strlist *names, struct cc_err *err) {
    struct cc_strlist slots = {0};
    int rc = 0;
    if (op_memory_is_on(pass)) {
        op_managed_slots(pass->set, &pass->arena, &slots);
        op_record_add_former_slots(&pass->memories, &pass->arena, &slots);
    }
    for (size_t i = 0; i < slots.count && rc == 0; i++) {
        struct op_memory memory = op_record_get(&pass->memories, slots.items[i]);
        const char *vm_name = *memory.id.digest ? op_pass_vm_name(pass, slots.items[i]) : NULL;
        if (vm_name && cc_sorted_names_have(names, vm_name) && cc_should_keep_latest(pass->set, vm_name) &&
            op_is_vm_of_set(&pass->fence.tenant, pass->fence.set, vm_name))
            rc = op_memory_is_restored(pass)
                     ? op_memory_choose(pass, slots.items[i], vm_name, (struct op_source_facts){0},
                                        &(struct op_choice){0}, err)
                     : op_memory_has_tag(pass, slots.items[i], vm_name, &(bool){0}, err);
    }
    return rc;
}

CC_YIELDS static int start_retention(struct op_pass *pass, const char *vm_name, bool keeps_latest, struct cc_err *err) {
    const struct op_retention_policy *policy = &pass->controller->options.retention;
    const struct cc_kube *kube = pass->controller->options.kube;
    const char *set = cc_object_key(&pass->set->base.meta, &pass->arena);
    int rc = keeps_latest
                 ? op_retention_record(policy, kube, op_pass_registry(pass), set, vm_name, CC_TAG_LATEST, 0, err)
                 : 0;
    return rc != 0 ? rc : op_retention_record_kept(policy, kube, op_pass_registry(pass), set, vm_name, err);
}

/* A tag that cannot be dropped keeps the finalizer and the stash; dropping `:latest` is best effort. */
CC_YIELDS static int drop_tags(struct op_pass *pass, const struct cc_strlist *names, struct cc_err *err) {
    const struct cc_registry *registry = op_pass_registry(pass);
    struct cc_strlist others;
    size_t refusals = 0;
    op_names_of_others(pass, names, &others);
    for (size_t i = 0; registry && i < names->count; i++) {
        const char *vm_name = names->items[i];
        if (!is_ours(pass, &others, vm_name)) {
            cc_log_warn("snapshots kept: the VM of that name is not this set's", CC_KV("vm", vm_name));
            /* Such a name is compared with every toolbox and guest, and causes no request that would yield. */
            int paused = ++refusals % REFUSALS_WITHOUT_PAUSE == 0 ? cc_sleep_ms(1, err) : 0;
            if (paused != 0)
                return paused;
            continue;
        }
        bool keeps_latest = cc_should_keep_latest(pass->set, vm_name);
        struct op_collection of = op_garbage_of(pass, vm_name);
        int rc = drop_snapshot(pass, &of, keeps_latest, err);
        if (rc == 0)
            rc = keeps_latest ? op_discards_end(pass, vm_name, err) : op_expire_tags_with_set(pass, vm_name, err);
        if (rc == 0)
            rc = start_retention(pass, vm_name, keeps_latest, err);
        if (rc == 0 && !keeps_latest)
            rc = op_drop_own_latest(pass, &of, err);
        /* After their template, as in op_collect_template. */
        if (rc == 0)
            rc = drop_bases(pass, vm_name, keeps_latest, err);
        op_garbage_report(pass, &of);
        if (rc != 0)
            return rc;
    }
    return 0;
}

/* A slot that is waiting for its next pod may have no name in the set, and still the base of its last guest, or
 * the snapshot of an eviction that no operator saw. */
CC_YIELDS static int drop_tags_of_empty_slots(struct op_pass *pass, const struct cc_strlist *names,
                                              const struct cc_strlist *ownerless_vms, struct cc_err *err) {
    struct cc_strlist slots = {0}, empty = {0}, evicted = {0}, others;
    struct cc_snapshot_owner user = op_pass_owner(pass);
    int rc = 0;
    if (op_pass_registry(pass) && pass->set->has_spec)
        op_managed_slots(pass->set, &pass->arena, &slots);
    for (size_t i = 0; i < slots.count; i++) {
        const char *vm_name = op_pass_vm_name(pass, slots.items[i]);
        if (!cc_sorted_names_have(names, vm_name) && !cc_strlist_has(ownerless_vms, vm_name))
            cc_strlist_add(&empty, &pass->arena, vm_name);
    }
    op_names_of_others(pass, &empty, &others);
    for (size_t i = 0; i < empty.count && rc == 0; i++) {
        struct op_tag tag;
        if (!is_ours(pass, &others, empty.items[i]))
            continue;
        rc = op_tag_read(op_pass_registry(pass), &user, empty.items[i], CC_TAG_HIBERNATE, &pass->arena, &tag, err);
        if (rc == 0 && *tag.evicted_pod && !tag.refusal)
            cc_strlist_add(&evicted, &pass->arena, empty.items[i]);
        else if (rc == 0 || rc == CC_PROTOCOL)
            rc = drop_bases(pass, empty.items[i], true, err);
    }
    if (rc == 0 && evicted.count > 0)
        rc = op_pass_stash(pass, &evicted, err);
    return rc != 0 ? rc : drop_tags(pass, &evicted, err);
}

/* The records of a backup may be older than the guest. */
static bool may_have_snapshot_of(struct op_pass *pass, const struct cc_pod *pod) {
    return op_reclaim_has(&pass->record, cc_pod_annotation(pod, CC_KEY_VM_NAME)) ||
           *op_record_get(&pass->memories, pod->base.meta.name).id.digest ||
           (op_memory_is_restored(pass) && cc_pod_is_hibernating(pod));
}

/* The set has replaced one of the same name. That one's pods would pass for other owners of the snapshots. */
static bool has_pod_of_earlier_set(struct op_pass *pass) {
    struct cc_object_list pods cc_cleanup(cc_object_list_done) = {0};
    cc_cache_by_index(pass->controller->options.pods, pass->controller->pods_by_set,
                      cc_object_key(&pass->set->base.meta, &pass->arena), &pods);
    for (size_t i = 0; i < pods.count; i++)
        if (cc_text_equal(cc_owner_set(&pods.items[i]->meta), op_pass_set_name(pass)) &&
            may_have_snapshot_of(pass, cc_pod_of(pods.items[i])))
            return true;
    return false;
}

CC_YIELDS static int remove_finalizer(struct op_pass *pass, struct cc_err *err) {
    json_t *patch cc_cleanup(cc_json_decref_p) = cc_patch_remove_finalizer(&pass->set->base.meta, CC_FINALIZER_SET);
    struct cc_kube_ref ref = op_pass_ref(pass, &cc_cocoonset_resource, op_pass_set_name(pass));
    int rc = patch ? cc_kube_patch(pass->controller->options.kube, &ref, CC_PATCH_MERGE, patch, NULL, err) : 0;
    if (rc != 0 && rc != CC_NOT_FOUND)
        return cc_err_wrap(err, "remove the finalizer");
    pass->written.has_marked_set = false; /* the mark goes with the set */
    cc_log_info("cocoonset deleted");
    return 0;
}

/* When every pod has gone. *ret_is_done is false while a CocoonSnapshot is waited for. */
CC_YIELDS static int settle_snapshots(struct op_pass *pass, const struct cc_strlist *names,
                                      const struct cc_strlist *ownerless_vms, bool *ret_is_done, struct cc_err *err) {
    int rc = op_keep_earlier_latest(pass, ret_is_done, err);
    if (rc != 0 || !*ret_is_done)
        return rc;
    rc = drop_tags(pass, names, err);
    if (rc == 0)
        rc = drop_tags_of_empty_slots(pass, names, ownerless_vms, err);
    if (rc == 0)
        rc = op_delete_checkpoints(pass, err);
    if (rc == 0)
        rc = op_expire_with_set(pass, err);
    return rc != 0 ? rc : op_keep_own_latest(pass, ret_is_done, err);
}

int op_step_delete(struct op_pass *pass, struct cc_reconcile_result *ret, struct cc_err *err) {
    if (!cc_strlist_has(&pass->set->base.meta.finalizers, CC_FINALIZER_SET))
        return 0; /* our part is done; others may still hold the object */
    if (op_is_being_orphaned(&pass->set->base.meta) || op_has_stale_claim(pass) ||
        json_object_get(pass->controller->orphaned_sets, pass->set->base.meta.uid))
        return remove_finalizer(pass, err);
    struct cc_strlist names, slots = {0}, ownerless_vms = {0};
    struct op_pods pods cc_cleanup(op_pods_done) = {0};
    const struct cc_cocoonset *live;
    bool is_marker_orphaned = false, is_copying = false, is_settled = false;
    bool may_get_pod = op_late_create_is_on_its_way(pass);

    op_pass_list_pods(pass, true);
    int rc = op_memory_observe(pass, err);
    op_deletion_names(pass->set, &pass->record, &pass->pods, &pass->arena, &names);
    /* A backup does not know the guests that were hibernated after it. A slot that has left the spec may be
     * known only to the record. */
    if (op_memory_is_on(pass) && op_memory_is_restored(pass))
        op_managed_slots(pass->set, &pass->arena, &slots);
    else if (op_memory_is_on(pass))
        op_record_add_former_slots(&pass->memories, &pass->arena, &slots);
    for (size_t i = 0; i < slots.count && slots.count <= OP_RECORD_ENTRIES_MAX; i++)
        add_name(&names, &pass->arena, op_pass_vm_name(pass, slots.items[i]));
    /* Before the first pod goes: what the pods know about their VMs goes with them. */
    if (rc == 0)
        rc = op_pass_stash(pass, &names, err);
    if (rc == 0)
        rc = op_late_writes_await(pass, err);
    if (rc != 0 || pass->pods.count > 0)
        return rc != 0 ? rc : delete_pods(pass, ret, err);
    /* Another set may have the name by now, and a node may still be pushing to the very tag. */
    rc = op_pass_read_set(pass, &live, err);
    if (!live || !cc_text_equal(live->base.meta.uid, pass->set->base.meta.uid) ||
        !cc_object_is_deleting(&live->base.meta))
        return rc;
    op_pass_replace_set(pass, live);
    rc = op_list_live_pods(pass, &pods, &ownerless_vms, err);
    if (rc == 0 && pods.count == 0)
        rc = op_orphan_marker_is_orphaned(pass, &is_marker_orphaned, err);
    if (rc != 0)
        return rc;
    if (op_is_being_orphaned(&live->base.meta) || is_marker_orphaned ||
        (pods.count == 0 && was_orphaned(live, &ownerless_vms)))
        return remove_finalizer(pass, err);
    if (pods.count > 0 || has_pod_of_earlier_set(pass)) {
        ret->requeue_after_ms = OP_REQUEUE_WAIT_MS;
        return 0;
    }
    op_deletion_names(pass->set, &pass->record, &pass->pods, &pass->arena, &names);
    for (size_t i = 0; i < ownerless_vms.count; i++)
        cc_strlist_remove(&names, ownerless_vms.items[i]); /* also a pod that the cache lacks keeps its snapshots */
    bool is_final = !may_get_pod && !op_late_copies_are_pending(pass);
    rc = repair_tags(pass, &names, err);
    /* Only a guest that has been hibernated has a pin. */
    if (rc == 0 && op_pass_registry(pass) && json_object_size(pass->memories.entries) > 0)
        rc = op_has_pending_copy(pass->controller->options.kube, op_pass_namespace(pass), &names, &is_copying, err);
    if (is_copying) {
        ret->requeue_after_ms = OP_REQUEUE_WAIT_MS;
        return rc;
    }
    if (rc == 0)
        rc = settle_snapshots(pass, &names, &ownerless_vms, &is_settled, err);
    if (rc != 0 || !is_settled || !is_final || op_late_writes_are_pending(pass))
        return rc;
    const struct op_cocoonset_options *options = &pass->controller->options;

    rc = op_memory_is_on(pass) ? op_base_sweep_record(&options->retention, options->kube, &pass->set->base, err) : 0;
    return rc != 0 ? rc : remove_finalizer(pass, err);
}
