#include "provider/ops/check_vm.h"

#include "base/text.h"
#include "obs/log.h"
#include "provider/host/launch.h"
#include "provider/host/vms.h"
#include "provider/ops/environment.h"
#include "provider/ops/live_pod.h"
#include "provider/ops/ready.h"
#include "provider/publish/events.h"
#include "provider/publish/loss.h"
#include "provider/publish/refresh.h"
#include "provider/publish/status_write.h"
#include "provider/state/program.h"
#include "provider/state/backoff.h"
#include "provider/state/transition.h"

#define ATTEMPTS 2 /* of an inspect, and of the pod's DELETE */
#define PAUSE_MS 200
#define RESTART_COOLDOWN_MS 30000
#define START_BUDGET_MS 300000 /* until the pod is shown as failed */
#define START_FIRST_DELAY_MS 5000
#define START_LONGEST_DELAY_MS 60000
#define REPAIR_PAUSE_MS 10000
#define GONE_REASON "VMGone"
#define GONE_MESSAGE "vm no longer exists"

/* Returns for how many milliseconds this trouble has lasted. */
static int64_t note_trouble(struct vk_entry *entry, enum vk_trouble trouble) {
    if (entry->check.trouble != trouble)
        entry->check = (struct vk_vm_check){trouble, cc_now_mono(), entry->check.next_start, 0};
    return cc_mono_diff_ms(cc_now_mono(), entry->check.since);
}

static void check_again(struct vk_entry *entry, int64_t first_ms, int64_t longest_ms) {
    entry->check.delay_ms = vk_backoff_ms(entry->check.delay_ms, first_ms, longest_ms);
    vk_timer_set(entry, VK_ON_RECHECK, entry->check.delay_ms);
}

/* Unknown means keep. After a while the pod is shown as failed, and the VM is checked for ever. */
static void keep_unknown(struct vk_op *op) {
    struct vk_entry *entry = op->entry;

    if (note_trouble(entry, VK_TROUBLE_UNKNOWN) >= VK_POLL_BUDGET_MS && entry->state.phase != VK_PHASE_FAILED_VM) {
        /* Event VMInspectTimeout (Warning, Pod): A VM may be gone, and the runtime cannot inspect it. Nothing is
         * removed, and it is inspected every 30 s. */
        vk_event_warn(op->provider, op->pod, "VMInspectTimeout", "%s", CC_MESSAGE_VM_UNKNOWN);
        vk_phase_publish_for(entry, VK_PHASE_FAILED_VM, CC_POD_REASON_VM_UNKNOWN, CC_MESSAGE_VM_UNKNOWN);
    }
    if (!vk_inbox_expects(entry, VK_ON_RECHECK))
        check_again(entry, VK_POLL_FIRST_MS, VK_POLL_LONGEST_MS);
}

static void note_running(struct vk_op *op) {
    bool needs_clock = op->entry->space.needs_clock && vk_program_may_run(op->entry);

    op->entry->space.needs_clock = false;
    note_trouble(op->entry, VK_TROUBLE_NONE);
    vk_timer_clear(op->entry, VK_ON_RECHECK);
    if (op->entry->state.phase == VK_PHASE_FAILED_VM || needs_clock)
        vk_ready_again(op);
}

/* --- gone --------------------------------------------------------------------------------------------------------- */

/* The version keeps a request that arrives late away from a guest that the next process has started in this pod. The
 * watch may be behind a request to hibernate, which a snapshot may still satisfy: the pod then stays. */
static int delete_pod_once(struct vk_op *op, struct cc_err *err) {
    const struct cc_object_meta *meta = &op->pod->base.meta;
    struct cc_kube_ref ref = {.resource = &cc_pod_resource, .namespace = meta->namespace, .name = meta->name};
    const struct cc_pod *live = NULL;
    int rc = vk_pod_read(op, &live, err);

    if (rc != 0)
        return rc;
    struct cc_kube_delete_options options = {meta->uid, -1, live->base.meta.resource_version};

    rc = cc_pod_is_hibernating(live) ? cc_err_set(err, CC_UNAVAILABLE, "the pod is to be hibernated")
                                     : cc_kube_delete(op->provider->options.kube, &ref, &options, err);
    cc_pod_unref(live);
    return rc == CC_CONFLICT && !err->uid_mismatch ? CC_UNAVAILABLE : rc;
}

static int delete_pod(struct vk_op *op, struct cc_err *err) {
    for (int attempt = 1;; attempt++) {
        int rc = delete_pod_once(op, err);

        if (rc == 0 || rc == CC_NOT_FOUND || rc == CC_CONFLICT || attempt == ATTEMPTS)
            return rc;
        if (cc_sleep_ms(PAUSE_MS, err) != 0)
            return CC_CANCELED;
    }
}

static void evict(struct vk_op *op) {
    struct vk_entry *entry = op->entry;
    struct cc_err err = {0};

    vk_loss_report_gone(entry, op->vm_id);
    vk_leases_release(op->provider, entry->vm);
    /* An operator that is down would miss the report of a deleted pod, and take the deletion for a user's. */
    if (cc_pod_fails_over(op->pod)) {
        vk_entry_unbind(entry);
        vk_inbox_post(entry, VK_ON_UPDATE);
        return;
    }
    int rc = delete_pod(op, &err);

    if (rc == CC_CONFLICT) {
        vk_entry_forget(entry);
    } else if (rc == 0 || rc == CC_NOT_FOUND) {
        cc_log_warn("pod evicted", CC_KV("pod", entry->key), CC_KV("reason", GONE_REASON),
                    CC_KV("message", GONE_MESSAGE));
        vk_entry_forget(entry);
        vk_status_write_final(entry, op->pod, "Failed", GONE_REASON, GONE_MESSAGE, 1);
    } else if (rc != CC_CANCELED) {
        cc_metric_add(op->provider->metrics.evict_failure, 1, NULL);
        cc_log_error("pod of a lost vm not deleted, trying again", CC_KV("pod", entry->key), CC_KV("error", err.msg));
        keep_unknown(op);
    }
}

/* --- down --------------------------------------------------------------------------------------------------------- */

/* A daemon that is stopping leaves every VM alone: when the host shuts down they all stop. */
static bool is_stopping(const struct vk_op *op) {
    return op->provider->is_quiet || cc_fiber_is_canceled();
}

/* Inspects the VM and deals with every result but one. True: it is down, and *ret is its record. */
static bool is_down(struct vk_op *op, struct vk_guest *ret) {
    const struct vk_runtime *runtime = &op->provider->options.runtime;
    int attempts = op->event == VK_ON_RECHECK ? 1 : ATTEMPTS;
    struct cc_err err = {0};
    int rc = runtime->ops->await_save(runtime->ctx, op->vm_id, &err);

    for (bool may_try = rc == 0; may_try;) {
        rc = runtime->ops->inspect(runtime->ctx, op->vm_id, &ret->vm, &err);
        may_try = rc != 0 && rc != CC_NOT_FOUND && --attempts > 0 && cc_sleep_ms(PAUSE_MS, NULL) == 0;
    }
    ret->is_running = rc == 0 && vk_vm_is_running(ret->vm);
    if (rc == 0 && !ret->is_running)
        rc = vk_save_inspect(op->provider, ret->vm->name, op->vm_id, ret->vm->started, &ret->save, &err);
    if (is_stopping(op))
        return false;
    if (rc == CC_NOT_FOUND) {
        evict(op);
    } else if (rc != 0) {
        if (op->event != VK_ON_RECHECK)
            cc_metric_add(op->provider->metrics.inspect_transient_fail, 1, NULL);
        keep_unknown(op);
    } else if (ret->is_running) {
        /* Somebody else may have booted it: the new start time leads to a delivery. */
        if (vk_environment_applies(op->entry) && !cc_text_equal(ret->vm->started, op->entry->vm->started))
            vk_entry_update_vm(op->entry, ret->vm);
        note_running(op);
    }
    return rc == 0 && !ret->is_running;
}

/* After a reboot the host's network may not be there yet, and a full disk may have free space again. The VM's disk is
 * its user's work, so it is kept, and the start is repeated until it works or the pod is deleted. */
static void note_failed_start(struct vk_op *op, const struct cc_err *err) {
    struct vk_entry *entry = op->entry;

    if (note_trouble(entry, VK_TROUBLE_START) < START_BUDGET_MS) {
        /* Event VMStartFailed (Warning, Pod): A VM stopped and does not start; the start is retried. */
        vk_event_warn(op->provider, op->pod, "VMStartFailed", "vm stopped and does not start, trying again: %s",
                      err->msg);
    } else {
        const char *message = cc_arena_printf(&op->arena,
                                              "vm does not start and is kept with its disk; to discard it, delete the "
                                              "pod and then annotate it with " CC_KEY_DISCARD_SNAPSHOT "=true: %s",
                                              err->msg);

        entry->check.since = cc_now_mono();
        /* Event RestartFailed (Warning, Pod): A stopped VM has not started for 5 minutes. The Pod shows `failed`, the
         * VM and its disk are kept, and retries continue. */
        vk_event_warn(op->provider, op->pod, "RestartFailed", "%s", message);
        vk_phase_publish(entry, VK_PHASE_FAILED_VM, message);
    }
    check_again(entry, START_FIRST_DELAY_MS, START_LONGEST_DELAY_MS);
    entry->check.next_start = entry->inbox.due[VK_ON_RECHECK];
}

static void start(struct vk_op *op, const struct vk_vm *stopped) {
    const struct vk_runtime *runtime = &op->provider->options.runtime;
    struct vk_guest guest cc_cleanup(vk_guest_done) = {0};
    struct cc_mono began = cc_now_mono();
    struct cc_err err = {0};

    cc_log_warn("vm stopped, starting it", CC_KV("pod", op->entry->key), CC_KV("vm", op->vm_id));
    if (vk_launch_stopped(op->entry, stopped, NULL, &err) != 0) {
        /* A start that failed may have found the VM running, or gone. */
        if (is_down(op, &guest))
            note_failed_start(op, &err);
        return;
    }
    op->entry->check.next_start = cc_mono_add_ms(began, RESTART_COOLDOWN_MS);
    if (runtime->ops->inspect(runtime->ctx, op->vm_id, &guest.vm, NULL) == 0)
        vk_entry_update_vm(op->entry, guest.vm);
    vk_ready_after_cold_boot(op);
    vk_refresh(op->entry);
    note_running(op);
}

/* A VM that keeps stopping is started at most once in a cooldown. */
static void restart(struct vk_op *op, const struct vk_vm *stopped) {
    struct vk_entry *entry = op->entry;

    vk_program_forget(entry);
    if (vk_program_judge(entry).blocks_ready)
        vk_refresh(entry);
    vk_loss_report_stop(entry, stopped);
    if (is_stopping(op) || vk_inbox_has_delete(entry))
        return;
    if (!cc_mono_is_before(cc_now_mono(), entry->check.next_start)) {
        start(op, stopped);
        return;
    }
    if (entry->check.trouble == VK_TROUBLE_NONE) {
        /* Event RestartCooldown (Warning, Pod): A VM stopped again soon after a restart; the next start is delayed. */
        vk_event_warn(op->provider, op->pod, "RestartCooldown", "vm stopped again within %d s, its start is delayed",
                      RESTART_COOLDOWN_MS / 1000);
        note_trouble(entry, VK_TROUBLE_COOLDOWN);
    }
    entry->inbox.due[VK_ON_RECHECK] = entry->check.next_start;
}

int vk_op_check_vm(struct vk_op *op, struct cc_err *err) {
    struct vk_guest guest cc_cleanup(vk_guest_done) = {0};

    cc_ignore(err, "the check is repeated");
    op->origin = "reconcile";
    if (is_stopping(op) || !is_down(op, &guest))
        return 0;
    if (!vk_guest_is_saved(&guest)) {
        restart(op, guest.vm);
        return 0;
    }
    /* A hibernate of an earlier process stopped it. */
    vk_entry_set_vm_state(op->entry, VK_VM_SAVED);
    vk_inbox_post(op->entry, VK_ON_UPDATE);
    return 0;
}

int vk_op_repair(struct vk_op *op, struct cc_err *err) {
    cc_ignore(err, "the repair is repeated");
    if (!op->type->unmet(op->entry))
        return 0;
    op->type->repair(op->entry);
    vk_refresh(op->entry);
    vk_timer_clear(op->entry, VK_ON_VM_SILENT);
    vk_timer_set(op->entry, VK_ON_RECHECK, REPAIR_PAUSE_MS);
    return 0;
}
