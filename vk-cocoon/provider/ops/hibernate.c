#include "provider/ops/hibernate.h"

#include "base/text.h"
#include "meta/vm_name.h"
#include "obs/log.h"
#include "provider/host/space.h"
#include "provider/host/space_pauses.h"
#include "provider/host/vms.h"
#include "provider/monitor/activity.h"
#include "provider/monitor/push_queue.h"
#include "provider/ops/live_pod.h"
#include "provider/ops/pre_copy.h"
#include "provider/ops/push_base.h"
#include "provider/ops/push_key.h"
#include "provider/ops/reboot.h"
#include "provider/ops/save.h"
#include "provider/ops/tag.h"
#include "provider/publish/endpoint.h"
#include "provider/publish/events.h"
#include "provider/publish/patch.h"
#include "provider/publish/refresh.h"
#include "provider/publish/saved_pod.h"
#include "provider/state/transition.h"
#include "runtime/resources.h"
#include "provider/ops/commit.h"
#include "runtime/resumable.h"

#define COMPENSATE_MS (VK_NIC_ROLLBACK_MS + 2 * VK_WRITE_MS + CC_REGISTRY_CALL_MS)

static void count(const struct vk_op *op, const char *phase, bool is_ok) {
    vk_count3(op->provider->metrics.hibernate, op->entry->namespace, phase, is_ok ? "ok" : "failed");
}

int vk_hibernate_push(struct vk_op *op, struct cc_err *err) {
    struct vk_provider_metrics *metrics = &op->provider->metrics;
    struct cc_mono start = cc_now_mono();
    int rc = vk_tag_push(op, err);

    if (vk_registry(op->provider) && rc != CC_CANCELED) {
        vk_count1(metrics->snapshot_push, rc == 0 ? "ok" : "failed");
        count(op, "push", rc == 0);
    }
    /* Event HibernatePushFailed (Warning, Pod): The registry is unavailable, there is no space to stage the snapshot,
     * or the push failed; the VM keeps running or is restored. */
    if (rc != 0)
        return vk_op_fail(op, "HibernatePushFailed", cc_err_wrap(err, "push snapshot of vm %s", op->spec.vm_name));
    if (vk_registry(op->provider))
        vk_observe_since(metrics->push_seconds, start, op->entry->namespace);
    return 0;
}

void vk_hibernate_report(struct vk_op *op, bool was_cleared) {
    struct vk_entry *entry = op->entry;

    if (!was_cleared && !vk_endpoint_clear(entry))
        cc_log_warn("vm id still annotated after hibernate, the drift pass repeats its removal",
                    CC_KV("pod", entry->key));
    if (entry->vm)
        vk_leases_release(op->provider, entry->vm);
    int64_t memory_bytes = entry->vm ? entry->vm->memory_bytes : 0;

    vk_entry_unbind(entry);
    if (memory_bytes > 0 && !(entry->is_evicted && vk_registry(op->provider)))
        vk_pause_note(op->provider, op->spec.vm_name, memory_bytes);
    vk_entry_set_phase(entry, VK_PHASE_HIBERNATING, ""); /* an earlier attempt may have left another phase */
    vk_phase_publish(entry, VK_PHASE_HIBERNATED, "");
    /* Event Hibernated (Normal, Pod): The VM is hibernated and its snapshot is durable. */
    vk_event_normal(op->provider, op->pod, "Hibernated", "%s",
                    vk_registry(op->provider) ? "snapshot pushed to registry"
                                              : "snapshot saved locally (no registry pusher configured)");
}

/* --- taking it back ----------------------------------------------------------------------------------------------- */

static void roll_back_nic(struct vk_op *op) {
    if (op->is_nic_dropped)
        op->type->restore_nic(op->entry);
    op->is_nic_dropped = false;
}

/* A restore needs the NICs that the snapshot has, so it comes before the NIC is given back. */
static int roll_back(struct vk_op *op, struct cc_err *err) {
    int rc = op->entry->state.vm == VK_VM_SAVED ? vk_save_roll_back(op, err) : 0;

    if (rc == 0)
        roll_back_nic(op);
    return rc;
}

static bool must_stay_stopped(struct vk_op *op) {
    return op->entry->state.vm == VK_VM_SAVED && vk_tag_may_end_eviction(op);
}

/* For a caller that has an error of its own to report. Its retry restores a guest that is still stopped. */
static void try_roll_back(struct vk_op *op) {
    struct cc_err err = {0};
    /* A pod without an id says that its guest is in its snapshot, so a later loss would not be reported. */
    bool seems_committed = op->entry->state.vm == VK_VM_SAVED && cc_text_is_empty(op->entry->published.endpoint) &&
                           op->entry->observed && !vk_pod_has_id(op->entry->observed);

    if (seems_committed || must_stay_stopped(op))
        return;
    if (roll_back(op, &err) != 0)
        cc_log_error("vm not resumed after a failed hibernate, its snapshot is kept", CC_KV("vm", op->spec.vm_name),
                     CC_KV("error", err.msg));
}

/* The guest runs on: the tag must not describe it any more, and its id is published again. */
static void compensate(struct vk_op *op) {
    struct cc_err err = {0};
    CC_SHIELD_MS(COMPENSATE_MS);

    vk_entry_set_vm_state(op->entry, VK_VM_UP);
    if (vk_tag_drop(op, &err) != 0)
        cc_log_error("hibernate tag of a running vm not deleted", CC_KV("vm", op->spec.vm_name),
                     CC_KV("error", err.msg));
    roll_back_nic(op);
    vk_endpoint_show(op->entry);
}

/* The pod is read live before its VM goes (decision 41): what this daemon has heard may be as old as the push. */
static bool is_cancelled(struct vk_op *op) {
    struct cc_err why = {0};

    cc_ignore(vk_pod_confirm(op, 1, &why), "without a response the last known request stands");
    return vk_entry_is_hibernate_cancelled(op->entry);
}

/* The guest keeps running. Hibernating and resuming it instead would leave a tag that the operator has not recorded,
 * and one day restores. A tag whose deletion failed may be gone all the same, so the hibernate cannot go ahead either:
 * the error is retried. */
static int cancel_hibernate(struct vk_op *op, struct cc_err *err) {
    bool is_running = false;
    int rc = roll_back(op, err);

    /* A VM that has vanished during the push lives in its snapshot only. */
    if (rc == 0 && (vk_vm_runs(op->provider, op->vm_id, &is_running, NULL) != 0 || !is_running))
        rc = cc_err_set(err, CC_UNAVAILABLE, "vm %s is not known to run", op->vm_id);
    if (rc == 0)
        rc = vk_tag_drop(op, err);
    /* Event HibernateRemoveFailed (Warning, Pod): The snapshot is durable, but the VM could not be removed; this is
     * rolled back or retried. */
    if (rc != 0)
        return vk_op_fail(op, "HibernateRemoveFailed", cc_err_wrap(err, "delete snapshot after cancelled hibernation"));
    cc_log_info("hibernate cancelled, the vm keeps running", CC_KV("vm", op->spec.vm_name));
    vk_entry_annotate(op->entry, CC_KEY_HIBERNATE, NULL);
    return 0;
}

/* --- the steps, last first ---------------------------------------------------------------------------------------- */

/* What is true after a `vm rm` that failed decides. 0 = the VM is gone after all. */
static int judge_failed_remove(struct vk_op *op, struct cc_err *err) {
    bool is_running;
    CC_SHIELD_MS(VK_NIC_ROLLBACK_MS);

    if (vk_vm_runs(op->provider, op->vm_id, &is_running, NULL) == CC_NOT_FOUND)
        return 0;
    count(op, "remove", false);
    if (is_running)
        compensate(op);
    else /* half removed, or unknown: the snapshot is the guest now */
        vk_entry_set_vm_state(op->entry, VK_VM_REMOVING);
    return vk_op_fail(op, "HibernateRemoveFailed", cc_err_wrap(err, "remove vm %s", op->vm_id));
}

/* A pod without an id says that its guest is safe. Without a registry that holds for a forced deletion only once the
 * Node tells where the snapshot is. */
static bool commit(struct vk_entry *entry) {
    return vk_saved_pod_publish(entry) && vk_endpoint_clear(entry);
}

static int remove_and_report(struct vk_op *op, bool was_cleared, struct cc_err *err) {
    /* Without the commit, nothing would tell this snapshot from an older one whose write arrives late. Without a
     * registry, the operator learns from it on which node an evicted guest has to resume. */
    bool needs_commit =
        vk_registry(op->provider) ? vk_commit_is_staged(op) : !cc_text_is_empty(cc_owner_set(&op->pod->base.meta));

    if (!was_cleared && needs_commit && !commit(op->entry)) {
        vk_entry_set_vm_state(op->entry, VK_VM_REMOVING);
        return vk_op_fail(
            op, "HibernateRemoveFailed",
            cc_err_set(err, CC_UNAVAILABLE, "vm %s is kept until the API server has recorded its snapshot", op->vm_id));
    }
    if (vk_remove_and_verify(op->provider, op->vm_id, err) != 0 && judge_failed_remove(op, err) != 0)
        return err->code;
    count(op, "remove", true);
    vk_hibernate_report(op, was_cleared);
    return 0;
}

/* The guest stands still during the push, so one that nobody wants any more is cut short. */
static int push_until_cancelled(struct vk_op *op, struct cc_err *err) {
    vk_interrupts_allow(op->entry, VK_INTERRUPT_PUSH);
    int rc = vk_hibernate_push(op, err);
    bool was_interrupted = cc_fiber_is_canceled();

    vk_interrupts_end(op->entry);
    if (rc != 0 && was_interrupted && !cc_fiber_is_canceled())
        return cc_err_set(err, CC_UNAVAILABLE, "push snapshot of vm %s: the pod was deleted or no longer asks for it",
                          op->spec.vm_name);
    return rc;
}

static int push_and_remove(struct vk_op *op, struct cc_err *err) {
    int rc = push_until_cancelled(op, err);

    if (rc != 0) {
        struct cc_err why = {0};

        try_roll_back(op);
        /* The tag may be there all the same, and whoever cancelled the hibernate has looked for it already. */
        if (is_cancelled(op) && cancel_hibernate(op, &why) == 0)
            return 0;
        return vk_op_fail(op, "HibernatePushFailed", rc);
    }
    vk_push_slot_release(op->entry);
    if (is_cancelled(op))
        return cancel_hibernate(op, err);
    bool was_cleared = commit(op->entry);
    /* The commit may still be written, and a guest that ran on would then be lost without a trace on its pod. */
    bool stays_stopped =
        op->entry->state.vm == VK_VM_SAVED && (vk_commit_is_staged(op) || vk_saved_pod_needs_listing(op->entry));

    if (!was_cleared && cc_fiber_is_canceled() && !stays_stopped) {
        if (!must_stay_stopped(op) && roll_back(op, err) == 0)
            compensate(op);
        return vk_op_fail(op, "HibernateRemoveFailed",
                          cc_err_set(err, CC_CANCELED, "hibernate of vm %s was cancelled", op->spec.vm_name));
    }
    return remove_and_report(op, was_cleared, err);
}

/* Without that verb the guest runs on after its snapshot, and what it does during the push is lost. */
static int refuse_lossy_save(const struct vk_op *op, struct cc_err *err) {
    return cc_err_wrap(err, "vm %s keeps running; to accept the loss of its last writes, set node.hibernateMethod=save",
                       op->spec.vm_name);
}

/* A runtime that has the verb may still refuse it for one VM, as under Firecracker. */
static int check_runtime_can_stop(const struct vk_op *op, struct cc_err *err) {
    const struct vk_provider_options *options = &op->provider->options;

    if (options->allows_lossy_hibernates || vk_runtime_require(&options->runtime, VK_FEATURE_HIBERNATE, err) == 0)
        return 0;
    return refuse_lossy_save(op, err);
}

static int drop_nic_and_save(struct vk_op *op, struct cc_err *err) {
    /* Event HibernateSnapshotFailed (Warning, Pod): No snapshot could be made; the VM keeps running. */
    if (check_runtime_can_stop(op, err) != 0)
        return vk_op_fail(op, "HibernateSnapshotFailed", err->code);
    /* Event HibernateNetResizeFailed (Warning, Pod): The VM's NICs could not be removed before its snapshot; the
     * hibernate is rolled back. */
    if (op->type->drop_nic && op->type->drop_nic(op->entry, err) != 0)
        return vk_op_fail(op, "HibernateNetResizeFailed", err->code);
    op->is_nic_dropped = op->type->drop_nic != NULL;
    int rc = vk_save_take(op, op->provider->options.allows_lossy_hibernates, err);

    count(op, "snapshot", rc == 0);
    if (rc == 0)
        return 0;
    try_roll_back(op);
    return vk_op_fail(op, "HibernateSnapshotFailed",
                      rc == CC_UNSUPPORTED ? refuse_lossy_save(op, err)
                                           : cc_err_wrap(err, "snapshot vm %s", op->spec.vm_name));
}

/* A push that is bound to fail is no reason to stop the guest. The biggest entry that is spooled is the guest's memory.
 */
static int check_push_can_start(struct vk_op *op, struct cc_err *err) {
    if (!vk_registry(op->provider))
        return 0;
    if (vk_space_check_spool(op->provider, vk_spool_bytes_of(op->pod, op->entry->vm), err) != 0)
        return cc_err_wrap(err, "no space left to push vm %s", op->spec.vm_name);
    int rc = vk_tag_check_owner(op, err);

    if (rc == 0)
        rc = vk_push_check_key(op, err);
    if (rc != 0)
        return rc;
    /* Whatever interrupts it shows in the pod that is read next. */
    if (vk_push_is_incremental(op)) {
        vk_interrupts_allow(op->entry, VK_INTERRUPT_PUSH);
        vk_push_base_prepare(op);
        vk_interrupts_end(op->entry);
    }
    return vk_pod_confirm(op, VK_WRITE_ATTEMPTS, err);
}

/* The operator is about to take its request back. */
static int leave_running(struct vk_op *op) {
    vk_push_slot_release(op->entry);
    return 0;
}

static int hibernate(struct vk_op *op, bool is_saved, struct cc_err *err) {
    op->is_nic_dropped = is_saved && op->type->drop_nic;
    op->may_be_published = is_saved;
    if (!is_saved && vk_activity_forbids_hibernate(op->entry, false))
        return leave_running(op);
    vk_commit_begin(op);
    vk_phase_publish(op->entry, VK_PHASE_HIBERNATING, "");
    if (!vk_push_slot_take_or_queue(op->entry)) {
        try_roll_back(op);
        return 0;
    }
    int rc = check_push_can_start(op, err);

    if (rc != 0) {
        try_roll_back(op);
        return vk_op_fail(op, "HibernatePushFailed", rc);
    }
    if (!is_saved && vk_entry_is_hibernate_cancelled(op->entry))
        return cancel_hibernate(op, err);
    if (!is_saved && vk_activity_forbids_hibernate(op->entry, true))
        return leave_running(op);
    rc = is_saved ? 0 : drop_nic_and_save(op, err);
    return rc != 0 ? rc : push_and_remove(op, err);
}

/* Its snapshot would be of no use. A VM that a shutdown or an earlier release has stopped is restored in place. The
 * failure is retried like any other, since the retry is what starts a VM that goes down meanwhile. */
static int refuse_unresumable(struct vk_op *op, struct cc_err *err) {
    if (op->entry->state.vm == VK_VM_SAVED) {
        /* Event HibernateRollbackFailed (Warning, Pod): `vm restore` failed after a failed push. The local snapshot is
         * kept and the restore is retried. */
        if (roll_back(op, err) != 0)
            return vk_op_fail(op, "HibernateRollbackFailed", err->code);
        compensate(op);
    }
    if (vk_activity_forbids_hibernate(op->entry, false))
        return leave_running(op);
    return vk_op_fail(op, "HibernateUnsupported", vk_vm_check_resumable(op->entry->vm, err));
}

void vk_hibernate_warn_if_unresumable(const struct vk_op *op) {
    struct cc_err why = {0};

    if (vk_vm_check_resumable(op->entry->vm, &why) != 0)
        vk_event_warn(op->provider, op->pod, "HibernateUnsupported", "%s", why.msg);
}

int vk_op_hibernate(struct vk_op *op, struct cc_err *err) {
    /* It was found by its name. Without the id, its pod says that the guest is still in the previous snapshot. */
    if (!vk_pod_has_id(op->entry->pod) && vk_vm_is_running(op->entry->vm))
        vk_endpoint_show(op->entry);
    if (!vk_vm_is_resumable(op->entry->vm))
        return refuse_unresumable(op, err);
    if (vk_reboot_sync(op, err) != 0)
        return vk_op_fail(op, "HibernateSnapshotFailed", err->code);
    return vk_pre_copy(op) ? hibernate(op, false, err) : 0;
}

int vk_hibernate_from_push(struct vk_op *op, struct cc_err *err) {
    return vk_vm_is_resumable(op->entry->vm) ? hibernate(op, true, err) : refuse_unresumable(op, err);
}

/* The remove is pending because it is unknown what the first one did, so the VM is inspected first: a guest that still
 * runs has gone on since its snapshot. */
int vk_op_finish_hibernate(struct vk_op *op, struct cc_err *err) {
    bool is_running;
    int rc = vk_vm_runs(op->provider, op->vm_id, &is_running, err);

    op->is_nic_dropped = op->type->drop_nic != NULL;
    if (rc != 0 && rc != CC_NOT_FOUND)
        return vk_op_fail(op, "HibernateRemoveFailed", cc_err_wrap(err, "remove vm %s", op->vm_id));
    if (!is_running)
        return remove_and_report(op, op->entry->published.endpoint == NULL, err);
    compensate(op);
    return 0;
}

int vk_op_refuse_hibernate(struct vk_op *op, struct cc_err *err) {
    int rc = cc_err_set(err, CC_UNSUPPORTED, "macOS guest %s does not support hibernate", op->spec.vm_name);

    vk_count_lifecycle(op->provider, "update", "failed", "");
    vk_event_warn(op->provider, op->pod, "HibernateUnsupported", "update: %s", err->msg);
    vk_phase_publish(op->entry, VK_PHASE_FAILED_OPERATION, err->msg);
    return rc;
}
