#include "provider/ops/save.h"

#include "base/alloc.h"
#include "base/text.h"
#include "meta/move.h"
#include "obs/log.h"
#include "provider/host/launch.h"
#include "provider/host/open_addresses.h"
#include "provider/host/pending_checks.h"
#include "provider/host/space.h"
#include "provider/host/vms.h"
#include "provider/monitor/guest_clock.h"
#include "provider/ops/environment.h"
#include "provider/ops/reboot.h"
#include "provider/ops/trim.h"
#include "provider/publish/events.h"
#include "provider/state/transition.h"

/* How long a stopping daemon waits for a rollback. With the drain before it this stays within systemd's stop timeout;
 * a restore that takes longer continues without us. */
#define CANCELED_ROLLBACK_MS 45000

static char *describe(const struct vk_op *op, enum vk_save kind, const struct vk_vm *vm) {
    char *text cc_cleanup(cc_free_p) = vk_save_describe(kind, vm->id, vm->started);

    return cc_xasprintf("%s%s", text, vk_environment_mark(op->entry));
}

static int capture(struct vk_op *op, const struct vk_vm *vm, bool may_run_on, struct cc_err *err) {
    const struct vk_runtime *runtime = &op->provider->options.runtime;
    char *final cc_cleanup(cc_free_p) = describe(op, VK_SAVE_FINAL, vm);
    char *live cc_cleanup(cc_free_p) = describe(op, VK_SAVE_LIVE, vm);
    int rc;

    op->saved = cc_now_wall();
    vk_entry_set_vm_state(op->entry, VK_VM_SAVED);
    rc = op->space.allows_base ? runtime->ops->hibernate_for_resume(runtime->ctx, op->spec.vm_name, vm->id, final, err)
                               : runtime->ops->hibernate(runtime->ctx, op->spec.vm_name, vm->id, final, err);
    if (rc != CC_UNSUPPORTED)
        return rc;
    vk_entry_set_vm_state(op->entry, VK_VM_UP);
    if (!may_run_on)
        return rc;
    rc = runtime->ops->snapshot_save(runtime->ctx, op->spec.vm_name, vm->id, live, err);
    /* Event SavedWhileRunning (Normal, Pod): The VM was saved without `vm hibernate`, so it runs until it is
     * removed. */
    if (rc == 0)
        vk_event_normal(op->provider, op->pod, "SavedWhileRunning",
                        "vm hibernate is not available for this VM: what the guest does from now on is not saved");
    return rc;
}

/* Without a registry, an evicted guest resumes here too. */
static enum vk_space_save kind_of_save(const struct vk_op *op) {
    const struct cc_pod *pod = vk_entry_newest(op->entry, op->pod);
    bool moves =
        vk_registry(op->provider) && (op->entry->is_evicted || cc_pod_is_drained(pod) || cc_pod_move_target(pod));

    if (op->event == VK_ON_SHUTDOWN)
        return VK_SPACE_SHUTDOWN;
    if (op->event == VK_ON_DELETE && !op->entry->is_evicted &&
        !cc_flag_is_set(&pod->base.meta.annotations, CC_KEY_KEEP_SNAPSHOT))
        return VK_SPACE_DELETE;
    return op->event == VK_ON_DELETE || moves ? VK_SPACE_LEAVE : VK_SPACE_SUSPEND;
}

/* The name may still carry the snapshot that the guest was resumed from. A save that reports success and did nothing
 * would let that old copy be pushed and the VM be removed, so the snapshot's id must have changed.
 *
 * *ret_has_thawed: the guest was frozen for a reboot, and no longer when it stopped. */
static int take(struct vk_op *op, bool may_run_on, struct vk_freeze *freeze, bool *ret_has_thawed, struct cc_err *err) {
    const char *name = op->spec.vm_name;
    struct vk_snapshot_record *before cc_cleanup(vk_snapshot_record_free_p) = NULL;
    struct vk_snapshot_record *after cc_cleanup(vk_snapshot_record_free_p) = NULL;
    struct vk_guest guest cc_cleanup(vk_guest_done) = {0};
    int rc = vk_guest_inspect(op->provider, name, op->vm_id, &guest, err);

    if (rc != 0)
        return rc;
    if (!guest.is_running)
        return cc_err_set(err, CC_UNAVAILABLE, "vm %s is not running", op->vm_id);
    if (vk_space_admit_save(op->provider, guest.vm, kind_of_save(op), &op->space, err) != 0)
        return err->code;
    if (vk_reboot_sync_again(op, guest.vm, freeze, err) != 0)
        return err->code;
    rc = vk_snapshot_inspect(op->provider, name, &before, err);
    struct cc_mono began = cc_now_mono();

    if (rc == 0)
        rc = capture(op, guest.vm, may_run_on, err);
    vk_freeze_end(freeze);
    vk_space_note_saved(&op->space);
    /* A save that reports an error may have stopped the guest all the same. */
    if (rc == 0 || op->entry->state.vm == VK_VM_SAVED)
        vk_addresses_save(op->provider, name, name, began);
    if (rc == 0)
        rc = vk_snapshot_inspect(op->provider, name, &after, err);
    if (rc != 0)
        return rc;
    if (!after || (before && cc_text_equal(before->id, after->id)))
        return cc_err_set(err, CC_PROTOCOL, "cocoon snapshot save reported success and made no snapshot: %s is %s",
                          name, after ? after->id : "absent");
    op->saved_id = cc_arena_strdup(&op->arena, after->id);
    op->entry->stopped_at_save = op->entry->state.vm == VK_VM_SAVED;
    *ret_has_thawed = freeze->op && !after->is_disk_frozen;
    return 0;
}

/* A guest that has thawed may have completed writes that only its saved memory has, and a reboot would lose them. So it
 * resumes and is saved again, unless it has to leave its host. */
static int take_synced(struct vk_op *op, bool may_run_on, struct cc_err *err) {
    for (int attempt = 1;; attempt++) {
        struct vk_freeze freeze = {0};
        bool has_thawed = false;
        int rc = take(op, may_run_on, &freeze, &has_thawed, err);

        if (rc != 0 || !has_thawed)
            return rc;
        cc_log_warn("the guest has thawed before its save for a reboot", CC_KV("vm", op->spec.vm_name));
        if (attempt == VK_SYNCED_SAVE_ATTEMPTS || freeze.has_failed || op->event == VK_ON_DELETE ||
            op->provider->is_shutting_down)
            return vk_reboot_report_unsynced(op, err);
        if (vk_save_roll_back(op, err) != 0)
            return err->code;
    }
}

int vk_save_take(struct vk_op *op, bool may_run_on, struct cc_err *err) {
    if (op->event != VK_ON_SHUTDOWN)
        vk_trim_guest(op->entry);
    struct cc_mono start = cc_now_mono();
    int rc = take_synced(op, may_run_on, err);

    vk_count1(op->provider->metrics.snapshot_save, rc == 0 ? "ok" : "failed");
    if (rc == 0)
        vk_observe_since(op->provider->metrics.save_seconds, start, op->entry->namespace);
    return rc;
}

/* The VM is inspected right before the restore, which would set a running guest back, and after it, because a restore
 * that reports an error may have worked. */
static int roll_back(struct vk_op *op, struct cc_err *err) {
    const char *name = op->spec.vm_name;
    struct vk_guest guest cc_cleanup(vk_guest_done) = {0};
    struct cc_err refusal = {0};
    int rc = vk_guest_inspect(op->provider, name, op->vm_id, &guest, err);

    if (rc == 0 && vk_guest_is_saved(&guest) && op->provider->is_shutting_down)
        return cc_err_set(err, CC_UNAVAILABLE, "resume vm %s: the host is shutting down", name);
    if (rc == 0 && vk_guest_is_saved(&guest)) {
        cc_log_info("resuming a stopped vm from its snapshot", CC_KV("vm", name));
        op->entry->stopped_at_save = false;
        cc_ignore(vk_launch_stopped_for(op->provider, op->pod, guest.vm, name, &refusal), "the inspect decides");
        vk_guest_done(&guest);
        rc = vk_guest_inspect(op->provider, name, op->vm_id, &guest, err);
    }
    if (rc != 0)
        return rc;
    if (!guest.is_running)
        return cc_err_set(err, CC_UNAVAILABLE, "resume vm %s: %s", name,
                          refusal.code != 0 ? refusal.msg : "it is not running");
    vk_entry_set_vm_state(op->entry, VK_VM_UP);
    vk_entry_update_vm(op->entry, guest.vm);
    vk_guest_clock_correct(op->entry);
    return 0;
}

int vk_save_roll_back(struct vk_op *op, struct cc_err *err) {
    if (!cc_fiber_is_canceled()) {
        int rc = roll_back(op, err);

        if (rc == 0 || !cc_fiber_is_canceled())
            return rc;
    }
    CC_SHIELD_MS(CANCELED_ROLLBACK_MS);

    return roll_back(op, err);
}

void vk_save_discard(struct vk_op *op) {
    const struct vk_runtime *runtime = &op->provider->options.runtime;
    const char *name = op->spec.vm_name;
    struct vk_guest guest cc_cleanup(vk_guest_done) = {0};
    enum vk_save save = VK_SAVE_NONE;
    struct cc_err err = {0};

    /* A save that was killed together with the daemon leaves the VM paused, and `vm start` ends the pause. */
    if (vk_guest_inspect(op->provider, name, op->vm_id, &guest, &err) != 0 || !guest.is_running ||
        runtime->ops->start(runtime->ctx, op->vm_id, &err) != 0)
        return;
    vk_guest_done(&guest);
    int rc = vk_save_inspect(op->provider, name, op->vm_id, NULL, &save, &err);

    if (rc == 0 && save != VK_SAVE_NONE)
        rc = vk_guest_inspect(op->provider, name, op->vm_id, &guest, &err);
    if (rc == 0 && guest.is_running) {
        vk_check_cancel(op->provider, name); /* the guest is the running VM, so no manifest of this save is needed */
        rc = vk_snapshot_remove(op->provider, name, &err);
    }
    if (rc != 0)
        cc_log_warn("snapshot of a cancelled hibernate not removed", CC_KV("vm", name), CC_KV("error", err.msg));
}
