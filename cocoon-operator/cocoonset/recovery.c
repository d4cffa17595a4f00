#include "cocoonset/recovery.h"

#include "base/text.h"
#include "cocoonset/losses.h"
#include "cocoonset/memory.h"
#include "meta/keys.h"
#include "meta/state_loss.h"
#include "meta/vm_name.h"
#include "oci/reference.h"
#include "pods/copies.h"
#include "pods/live.h"

/* --- records of other operators ----------------------------------------------------------------------------------- */

/* The Go operator v0.3.3 keeps no reclaim record, and its VM names have no hash. Of a main that it has released, only
 * the node and delete-vm-names are left. If another namespace claims that name, the fence keeps the set waiting. */
CC_YIELDS static int import_released_main(struct op_pass *pass, struct cc_err *err) {
    struct cc_strlist names;
    if (pass->pods.main || !*op_pass_set_annotation(pass, CC_KEY_HIBERNATED_ON_NODE))
        return 0;
    const char *pod_name = cc_agent_pod_name(op_pass_set_name(pass), 0, &pass->arena);
    const char *vm_name = op_pass_vm_name(pass, pod_name), *older = NULL;
    if (op_reclaim_has(&pass->record, vm_name))
        return 0;
    cc_delete_names_parse(op_pass_set_annotation(pass, CC_KEY_DELETE_VM_NAMES), &pass->arena, &names);
    for (size_t i = 0; i < names.count; i++)
        if (cc_is_older_vm_name(op_pass_namespace(pass), pod_name, names.items[i]))
            older = names.items[i];
    bool has_newer = false;
    int rc = older && cc_strlist_has(&names, vm_name)
                 ? cc_registry_has_tag(op_pass_registry(pass), vm_name, CC_TAG_HIBERNATE, &has_newer, err)
                 : 0;
    if (rc != 0 || !older || has_newer)
        return rc;
    rc = op_pass_confirm_set(pass, err);
    if (rc != 0)
        return rc;
    op_pass_record(pass, older, OP_VM_ON_SUSPEND);
    return op_pass_write_record(pass, err);
}

/* A backup from an older release shows only until the first status is written. */
static bool is_older_backup(const struct op_pass *pass) {
    return !pass->memories.uid && pass->record.vms.count > 0 && pass->pods.count == 0 &&
           cc_text_is_empty(pass->set->status.phase) && cc_text_is_empty(pass->set->origin_status.phase);
}

int op_recovery_import(struct op_pass *pass, struct cc_err *err) {
    int rc = op_pass_registry(pass) ? import_released_main(pass, err) : 0;
    if (rc != 0 || !op_memory_is_on(pass) || !is_older_backup(pass))
        return rc;
    pass->memories.uid = "";
    return op_pass_write_memories(pass, OP_RECORD_OF_UNKNOWN_SET, err);
}

/* --- a set from a backup ------------------------------------------------------------------------------------------ */

CC_YIELDS static int report(struct op_pass *pass, const char *pod_name, const char *vm_name,
                            const struct op_lookup *found, struct cc_err *err) {
    struct op_memory memory = op_record_get(&pass->memories, pod_name);
    if (found->source == OP_SOURCE_GONE) {
        op_loss_record(pass, pod_name, vm_name, CC_LOSS_SNAPSHOT_GONE,
                       "the set was restored from a backup, and the registry has neither :hibernate nor :latest of its "
                       "guest; the new pod boots fresh");
        op_guests_remove(&pass->guests, pod_name);
        return 0; /* no tag changes, so one write after the last slot stores all such losses */
    }
    if (found->source == OP_SOURCE_OLDER_TAG || found->source == OP_SOURCE_OTHER_LATEST) {
        op_loss_record(pass, pod_name, vm_name, CC_LOSS_OLDER_SNAPSHOT,
                       "the set was restored from a backup that records %s; the guest resumes from :%s (%s), which may "
                       "be older or newer",
                       cc_text_or(memory.id.digest, "no digest"),
                       found->source == OP_SOURCE_OLDER_TAG ? CC_TAG_HIBERNATE : CC_TAG_LATEST,
                       found->chosen.id.digest);
        return op_losses_store(pass, err);
    }
    return 0;
}

/* The loss is stored first: once the tag is back, nothing shows where it came from. */
CC_YIELDS static int recover(struct op_pass *pass, const char *pod_name, struct cc_err *err) {
    const char *vm_name = op_pass_vm_name(pass, pod_name);
    struct op_memory memory = op_record_get(&pass->memories, pod_name);
    enum op_vm_state state = op_reclaim_state(&pass->record, vm_name);
    struct op_lookup found;
    if (op_pods_find(&pass->pods, pod_name) || state == OP_VM_DISCARD ||
        (state == OP_VM_UNRECORDED && !*memory.id.digest)) {
        op_record_put(&pass->memories, pod_name, (struct op_memory){.id.epoch.pod = memory.id.epoch.pod});
        return 0;
    }
    int rc = op_memory_look_up(pass, pod_name, vm_name, &found, err);
    if (rc == 0)
        rc = report(pass, pod_name, vm_name, &found, err);
    if (rc == 0 && (found.source == OP_SOURCE_LATEST || found.source == OP_SOURCE_OTHER_LATEST)) {
        rc = op_pass_confirm_set(pass, err);
        if (rc == 0)
            rc = op_point_tag_at(op_pass_registry(pass), vm_name, found.chosen.id.digest, err);
    }
    op_record_put(&pass->memories, pod_name,
                  found.chosen.refusal ? (struct op_memory){0} : (struct op_memory){.id = found.chosen.id});
    return rc == 0 ? 0 : cc_err_wrap(err, "find the snapshot of restored pod %s", pod_name);
}

/* --- a resume that no operator saw end ---------------------------------------------------------------------------- */

CC_YIELDS static int has_pod(struct op_pass *pass, const char *pod_name, bool *ret, struct cc_err *err) {
    const struct op_cocoonset_options *options = &pass->controller->options;
    const struct cc_pod *pod = cc_pod_of(cc_cache_get(options->pods, op_pass_namespace(pass), pod_name));
    int rc = pod ? 0 : op_read_live_pod(options->kube, op_pass_namespace(pass), pod_name, &pod, err);
    *ret = pod != NULL;
    cc_pod_unref(pod);
    return rc;
}

CC_YIELDS static int check_resume(struct op_pass *pass, const char *pod_name, struct cc_err *err) {
    struct op_memory memory = op_record_get(&pass->memories, pod_name);
    bool is_there = !memory.is_resuming || op_pods_find(&pass->pods, pod_name);
    int rc = is_there ? 0 : has_pod(pass, pod_name, &is_there, err);
    if (rc != 0 || is_there)
        return rc;
    const struct cc_guest_status *guest = op_guests_find(&pass->guests, pod_name);
    const char *vm_name = op_pass_vm_name(pass, pod_name);
    struct op_lookup found = {0};
    /* The loss of a guest that the status shows running is reported with its next pod. */
    if (!guest || guest->hibernated)
        rc = op_memory_look_up(pass, pod_name, vm_name, &found, err);
    if (rc == 0 && cc_text_equal(found.chosen.id.digest, memory.id.digest)) {
        op_loss_record(pass, pod_name, vm_name, CC_LOSS_OLDER_SNAPSHOT,
                       "its pod went away during or after a resume; the new pod resumes from the same snapshot, "
                       "without what the guest may have done since");
        rc = op_losses_store(pass, err);
    }
    if (rc == 0)
        op_record_put(&pass->memories, pod_name, (struct op_memory){.id = memory.id});
    return rc;
}

int op_step_recovery(struct op_pass *pass, struct cc_err *err) {
    bool is_restored = op_memory_is_restored(pass);
    struct cc_strlist slots;
    int rc = 0;
    if (!op_memory_is_on(pass) || (!is_restored && json_object_size(pass->memories.entries) == 0))
        return 0;
    op_managed_slots(pass->set, &pass->arena, &slots);
    for (size_t i = 0; i < slots.count && rc == 0; i++)
        rc = is_restored ? recover(pass, slots.items[i], err) : check_resume(pass, slots.items[i], err);
    if (rc == 0 && is_restored && pass->new_loss_count > 0)
        rc = op_losses_store(pass, err);
    if (rc != 0)
        return rc;
    pass->memories.uid = pass->set->base.meta.uid;
    return is_restored ? op_memory_observe(pass, err) : op_memory_store(pass, err);
}
