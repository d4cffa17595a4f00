#include "cocoonset/unsuspend.h"

#include "api/cocoonhibernation.h"
#include "base/text.h"
#include "cocoonset/carry_over.h"
#include "meta/keys.h"
#include "meta/vm_spec.h"
#include "obs/log.h"
#include "pods/live.h"

bool op_is_cr_hibernated(struct op_pass *pass, const char *pod_name) {
    const struct cc_object_list *listed = op_pass_hibernations(pass);
    for (size_t i = 0; i < listed->count; i++) {
        const struct cc_cocoonhibernation *hibernation = cc_cocoonhibernation_of(listed->items[i]);
        bool holds =
            cc_text_equal(hibernation->desire, "Hibernate") || cc_text_equal(hibernation->phase, "Hibernating");
        if (holds && cc_text_equal(hibernation->pod_name, pod_name))
            return true;
    }
    return false;
}

/* An edit is about to replace the pod, and its next pod resumes the guest. A guest that is being carried over completes
 * its hibernation; one that is hibernated already would lose its memory to the edit if it were resumed first. */
static bool is_to_be_made_anew(struct op_pass *pass, const struct op_owned_pod *owned) {
    enum cc_drift drift = cc_pod_is_managed(owned->pod) ? op_pending_drift(pass, owned) : CC_DRIFT_NONE;
    return drift == CC_DRIFT_POD ||
           (drift == CC_DRIFT_VM &&
            cc_text_equal(cc_pod_annotation(owned->pod, CC_KEY_LIFECYCLE_STATE), CC_STATE_HIBERNATED));
}

/* Lists the VMs of such pods as owed a restore; true when one was not listed yet. */
static bool owe_restores(struct op_pass *pass) {
    bool is_news = false;
    for (size_t i = 0; i < pass->pods.count; i++) {
        const struct op_owned_pod *owned = &pass->pods.items[i];
        const char *vm_name = cc_pod_annotation(owned->pod, CC_KEY_VM_NAME);
        if (cc_text_is_empty(vm_name) || !cc_pod_is_hibernating(owned->pod) || !is_to_be_made_anew(pass, owned) ||
            op_is_cr_hibernated(pass, owned->pod->base.meta.name))
            continue;
        is_news |= op_pass_record(pass, vm_name, OP_VM_ON_POD_GONE);
    }
    return is_news;
}

/* The pods to wake, in name order. */
static struct op_owned_pod **pods_to_wake(struct op_pass *pass, size_t *ret_count) {
    struct op_owned_pod **asleep = CC_ARENA_ARRAY(&pass->arena, struct op_owned_pod *, pass->pods.count + 1);
    size_t count = 0;
    for (size_t i = 0; i < pass->pods.count; i++) {
        struct op_owned_pod *owned = &pass->pods.items[i];
        if (cc_pod_is_hibernating(owned->pod) && !is_to_be_made_anew(pass, owned) &&
            !op_is_cr_hibernated(pass, owned->pod->base.meta.name))
            asleep[count++] = owned;
    }
    *ret_count = count;
    return asleep;
}

static void record_unsuspend(struct op_pass *pass, struct op_owned_pod *const *asleep, size_t count) {
    struct cc_reclaim_record *record = &pass->record;
    struct op_pods_by_vm by_vm = op_pods_sort_by_vm(&pass->pods, &pass->arena);
    record->generation = pass->set->base.meta.generation;
    for (size_t i = 0; i < count; i++) {
        const char *vm_name = cc_pod_annotation(asleep[i]->pod, CC_KEY_VM_NAME);
        if (cc_pod_is_managed(asleep[i]->pod) && !cc_text_is_empty(vm_name))
            op_pass_record(pass, vm_name, OP_VM_ON_SNAPSHOT);
    }
    /* A VM of this suspend whose pod went away meanwhile (or is still going) gets its state back when its pod returns.
     */
    for (size_t i = 0; i < record->vms.count; i++)
        if (op_reclaim_is_suspended(record, record->vms.items[i]) && !op_pods_by_vm_find(&by_vm, record->vms.items[i]))
            op_pass_record(pass, record->vms.items[i], OP_VM_ON_POD_GONE);
    if (count == 0)
        op_reclaim_end_suspend(record, &pass->arena);
}

/* A pod that the cache shows as staying may be on its way out by now; the answers to the writes tell. */
static void note_leaving(struct op_pass *pass, struct op_owned_pod *const *asleep, size_t count,
                         const struct cc_strlist *suspended) {
    for (size_t i = 0; i < count; i++) {
        const char *vm_name = cc_pod_annotation(asleep[i]->pod, CC_KEY_VM_NAME);
        if (cc_object_is_deleting(&asleep[i]->pod->base.meta) && cc_strlist_has(suspended, vm_name))
            op_pass_record(pass, vm_name, OP_VM_ON_POD_GONE);
    }
}

int op_unsuspend(struct op_pass *pass, struct cc_err *err) {
    size_t count;
    struct op_owned_pod **asleep = pods_to_wake(pass, &count);
    struct cc_strlist suspended = {0};
    bool is_owed = owe_restores(pass);
    if (count == 0 && !op_reclaim_has_suspended(&pass->record) && !is_owed)
        return 0;
    /* The record is durable before the wake. With a registry the tag restores a VM whose pod goes after that write.
     * Without one only the record does, so the VMs stay `suspended` there until every pod has been asked to resume. */
    record_unsuspend(pass, asleep, count);
    cc_strlist_copy(&suspended, &pass->arena, &pass->record.suspended);
    if (op_pass_registry(pass))
        op_reclaim_end_suspend(&pass->record, &pass->arena);
    int rc = op_pass_write_record(pass, err);
    for (size_t i = 0; rc == 0 && i < count; i++)
        rc = op_pass_hibernate_pod(pass, asleep[i], false, err);
    if (rc == 0) {
        note_leaving(pass, asleep, count, &suspended);
        op_reclaim_end_suspend(&pass->record, &pass->arena);
        rc = op_pass_write_record(pass, err);
    }
    return rc == 0 ? 0 : cc_err_wrap(err, "unsuspend");
}

/* The hint says where the local snapshot is; a main that lives needs none. One that step 9 restored lost it there: this
 * is for a main that woke in place, and for sets without a registry. */
CC_YIELDS static int forget_node_of_main(struct op_pass *pass, struct cc_err *err) {
    const struct op_owned_pod *main = pass->pods.main;
    if (!main || cc_pod_is_hibernating(main->pod) || !cc_pod_vm_is_live(main->pod))
        return 0;
    /* Without a registry the hint is the only way to the snapshot, and the cache may not show an eviction yet. */
    if (!op_pass_registry(pass) && !cc_text_is_empty(op_pass_set_annotation(pass, CC_KEY_HIBERNATED_ON_NODE))) {
        bool is_awake = false;
        int rc = op_confirm_awake(pass->controller->options.kube, main->pod, &is_awake, err);
        if (rc != 0 || !is_awake)
            return rc;
    }
    return op_pass_annotate_set(pass, CC_KEY_HIBERNATED_ON_NODE, NULL, err);
}

int op_reclaim_woken(struct op_pass *pass, struct cc_err *err) {
    struct cc_strlist woken = {0};
    struct cc_err first = {0};
    const struct cc_reclaim_record *record = &pass->record;
    struct op_pods_by_vm by_vm = op_pods_sort_by_vm(&pass->pods, &pass->arena);
    for (size_t i = 0; i < record->vms.count; i++) {
        const char *vm_name = record->vms.items[i];
        const struct op_owned_pod *owned = op_pods_by_vm_find(&by_vm, vm_name);
        /* The snapshot goes only when its VM lives again, at the generation that woke it or later. */
        if (!owned || !cc_pod_is_woken_at(owned->pod, record->generation))
            continue;
        struct cc_err failure = {0};
        bool gone = true;
        int rc = 0;
        /* A CocoonHibernation may have put it to sleep again, unseen by the cache: then the tag is of that sleep. */
        if (op_pass_registry(pass))
            rc = op_pass_drop_tag_of_woken(pass, owned->pod, &gone, &failure);
        else
            rc = op_confirm_awake(pass->controller->options.kube, owned->pod, &gone, &failure);
        if (rc == 0 && gone)
            cc_strlist_add(&woken, &pass->arena, vm_name);
        else if (rc != 0 && first.code == CC_OK)
            first = failure;
    }
    int rc = op_pass_forget(pass, &woken, err);
    if (rc == 0)
        rc = forget_node_of_main(pass, err);
    if (rc == 0 && first.code != CC_OK) {
        if (err)
            *err = first;
        rc = first.code;
    }
    return rc == 0 ? 0 : cc_err_wrap(err, "reclaim the snapshots of woken VMs");
}
