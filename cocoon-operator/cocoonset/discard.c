#include "cocoonset/discard.h"

#include "api/cocoonhibernation.h"
#include "base/text.h"
#include "cocoonset/losses.h"
#include "cocoonset/undo.h"
#include "meta/keys.h"
#include "meta/vm_name.h"
#include "meta/vm_spec.h"

static bool is_requested(const struct cc_pod *pod) {
    return cc_flag_is_set(&pod->base.meta.annotations, CC_KEY_DISCARD_SNAPSHOT);
}

static bool has_vm(const struct cc_pod *pod) {
    return !cc_text_is_empty(cc_pod_annotation(pod, CC_KEY_VM_ID));
}

/* Left in place, the annotation would discard the snapshot of the pod's next hibernation. */
CC_YIELDS static int ignore_request(struct op_pass *pass, struct op_owned_pod *owned, struct cc_err *err) {
    int rc = op_pass_annotate_pod(pass, owned, CC_KEY_DISCARD_SNAPSHOT, NULL, err);
    if (rc == 0)
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_DISCARD_IGNORED,
                      "pod %s has a VM, so annotation %s was removed; to discard the VM, delete the pod",
                      owned->pod->base.meta.name, CC_KEY_DISCARD_SNAPSHOT);
    return rc;
}

/* The annotation disappears with its pod, so the record is written before the DELETE. The pod is read live, and only
 * that version is deleted: its node may have restored the VM in the meantime. */
CC_YIELDS static int grant_request(struct op_pass *pass, struct op_owned_pod *owned, bool *ret_deleted,
                                   struct cc_err *err) {
    bool present = false;
    int rc = op_pass_read_pod(pass, owned, &present, err);
    const struct cc_pod *pod = owned->pod;
    const char *vm_name = cc_pod_annotation(pod, CC_KEY_VM_NAME);
    if (rc != 0 || !present || !is_requested(pod) || cc_text_is_empty(vm_name))
        return rc;
    if (has_vm(pod))
        return ignore_request(pass, owned, err);
    op_pass_record(pass, vm_name, OP_VM_ON_DISCARD);
    rc = op_pass_write_record(pass, err);
    if (rc == 0)
        rc = op_pass_delete_pod_unchanged(pass, pod, err);
    *ret_deleted |= rc == 0;
    return rc;
}

/* Its phase follows the pod, so with the pod absent any phase but Active may stand for a snapshot. */
static bool is_held_by_cr(struct op_pass *pass, const char *pod_name) {
    const struct cc_object_list *listed = op_pass_hibernations(pass);
    for (size_t i = 0; i < listed->count; i++) {
        const struct cc_cocoonhibernation *hibernation = cc_cocoonhibernation_of(listed->items[i]);
        if (cc_text_equal(hibernation->pod_name, pod_name) && !cc_text_equal(hibernation->phase, "Active"))
            return true;
    }
    return false;
}

static bool is_scaled_away(struct op_pass *pass, const char *vm_name) {
    int32_t slot = cc_agent_slot_of_any_form(op_pass_namespace(pass), op_pass_set_name(pass), vm_name);
    return slot > 0 && slot > pass->set->agent.replicas && op_reclaim_state(&pass->record, vm_name) == OP_VM_RECORDED &&
           !is_held_by_cr(pass, cc_agent_pod_name(op_pass_set_name(pass), slot, &pass->arena));
}

CC_YIELDS static int update_list(struct op_pass *pass, struct cc_err *err) {
    const struct cc_reclaim_record *record = &pass->record;
    struct op_pods_by_vm by_vm = op_pods_sort_by_vm(&pass->pods, &pass->arena);
    bool changed = false;
    for (size_t i = 0; i < record->vms.count; i++) {
        const char *vm_name = record->vms.items[i];
        const struct op_owned_pod *owned = op_pods_by_vm_find(&by_vm, vm_name);
        if (owned && !is_requested(owned->pod))
            changed |= op_pass_record(pass, vm_name, OP_VM_ON_DISCARD_CANCELLED);
        else if (!owned && op_pass_registry(pass) && is_scaled_away(pass, vm_name))
            changed |= op_pass_record(pass, vm_name, OP_VM_ON_DISCARD);
    }
    return changed ? op_pass_write_record(pass, err) : 0;
}

static bool has_wake_failed(const struct op_pass *pass, const struct cc_pod *pod) {
    return cc_pod_is_lifecycle_failed(pod) && !cc_pod_is_failed(pod) && !cc_pod_is_hibernating(pod) && !has_vm(pod) &&
           (cc_pod_may_hold_guest(pod) || op_reclaim_has(&pass->record, cc_pod_annotation(pod, CC_KEY_VM_NAME)));
}

/* The node's message comes last: it may be long, and an event is cut at its limit. */
static void report_failed_wake(struct op_pass *pass, const struct cc_pod *pod) {
    const char *local = op_pass_registry(pass)
                            ? ""
                            : cc_arena_printf(&pass->arena, "`cocoon snapshot rm %s` on its host and ",
                                              cc_pod_annotation(pod, CC_KEY_VM_NAME));
    op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_RESTORE_FAILED,
                  "pod %s is not restored; its snapshot is kept and its node retries. To discard the guest's state and "
                  "start a new VM, run %s`kubectl annotate pod -n %s %s %s=true`. Cause: %s",
                  pod->base.meta.name, local, op_pass_namespace(pass), pod->base.meta.name, CC_KEY_DISCARD_SNAPSHOT,
                  cc_pod_annotation(pod, CC_KEY_LIFECYCLE_MESSAGE));
}

void op_discard_report(struct op_pass *pass, const char *pod_name, const char *vm_name) {
    op_loss_record(pass, pod_name, vm_name, OP_LOSS_SNAPSHOT_DISCARDED,
                   "its snapshot was deleted on request: by annotation %s, or by an earlier scale-down%s",
                   CC_KEY_DISCARD_SNAPSHOT, op_undo_note(pass, pod_name));
}

int op_step_discard(struct op_pass *pass, bool *ret_ends, struct cc_reconcile_result *ret, struct cc_err *err) {
    int rc = 0;
    *ret_ends = false;
    if (!pass->set->has_spec)
        return 0;
    for (size_t i = 0; i < pass->pods.count && rc == 0; i++) {
        struct op_owned_pod *owned = &pass->pods.items[i];
        if (is_requested(owned->pod))
            rc = grant_request(pass, owned, ret_ends, err);
        else if (has_wake_failed(pass, owned->pod))
            report_failed_wake(pass, owned->pod);
    }
    if (rc == 0)
        rc = update_list(pass, err);
    if (rc == 0 && *ret_ends)
        ret->requeue_after_ms = OP_REQUEUE_WRITE_MS;
    return rc == 0 ? 0 : cc_err_wrap(err, "discard snapshots");
}
