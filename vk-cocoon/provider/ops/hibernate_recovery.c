#include "provider/ops/hibernate_recovery.h"

#include "base/text.h"
#include "obs/log.h"
#include "oci/reference.h"
#include "provider/guest/guest.h"
#include "provider/host/launch.h"
#include "provider/host/stale_creates.h"
#include "provider/host/tag_writes.h"
#include "provider/host/vms.h"
#include "provider/ops/commit.h"
#include "provider/ops/hibernate.h"
#include "provider/ops/save.h"
#include "provider/ops/tag.h"
#include "provider/publish/endpoint.h"
#include "provider/publish/loss.h"
#include "provider/state/transition.h"
#include "runtime/resumable.h"

/* A restore that has failed until the retry delay is this long is given up for a push and a clone. */
#define RESTORE_PATIENCE_MS 60000

enum durable { DURABLE_NO, DURABLE_TAG_ONLY, DURABLE_LOCAL_ONLY, DURABLE_BOTH, DURABLE_DIFFERENT };

/* A wake that fails takes the id of a vanished VM off its pod, and leaves only the report. That report outlasts the
 * pod's next VM, so it says nothing about the local copy of a pod that has saved a guest. */
static bool has_or_lost_vm(struct vk_op *op) {
    struct cc_memory_id saved = cc_memory_id_parse(vk_entry_annotation(op->entry, CC_KEY_SNAPSHOT));
    bool may_have_saved = *saved.digest || saved.epoch.save > 1;
    struct cc_state_loss loss;

    return vk_pod_has_id(op->pod) ||
           (!may_have_saved &&
            cc_state_loss_parse(vk_entry_annotation(op->entry, CC_KEY_STATE_LOSS), &op->arena, &loss) &&
            cc_text_equal(loss.cause, CC_LOSS_VM_GONE));
}

/* A pod that booted a new guest may find the copy of an earlier guest of its name, which nothing has removed yet. */
static bool is_of_earlier_guest(struct vk_op *op, const struct vk_snapshot_record *local, enum vk_save save) {
    const struct cc_object_meta *meta = &op->pod->base.meta;
    /* The start time is by the same clock as the copy's. */
    struct cc_wall began = cc_wall_is_set(op->pod->start_time) ? op->pod->start_time : meta->creation;
    /* That clock may have been set back. A pod with number 1 may have hibernated before an upgrade gave it one. */
    struct cc_memory_id memory = cc_pod_memory(op->pod);
    bool was_never_saved = cc_pod_number(op->pod) > 1 && !*cc_pod_annotation(op->pod, CC_KEY_RESUME_FROM) &&
                           !*memory.digest && memory.epoch.save <= 1;

    return save == VK_SAVE_NONE && has_or_lost_vm(op) && !cc_flag_is_set(&meta->annotations, CC_KEY_RESTORE) &&
           (was_never_saved || (local->created_unix_s > 0 && local->created_unix_s < began.ns / CC_NS_PER_S));
}

/* Of a CocoonSnapshot, for a rollback or a fork. It is the guest, whatever this host has saved before. */
static bool is_copy(struct vk_op *op, const char *reference) {
    struct cc_strmap annotations = {0};
    char digest[CC_DIGEST_BYTES];
    bool is_found = false;

    return cc_registry_describe(vk_registry(op->provider), op->spec.vm_name, reference, &op->arena, &is_found,
                                &annotations, digest, &(struct cc_err){0}) == 0 &&
           cc_strmap_has(&annotations, CC_ANNOTATION_COPIED_FROM);
}

/* Where the snapshot of this VM name is. BOTH: the tag names the local one; DIFFERENT: another one. *ret_save: what the
 * local one is to the VM whose id the pod carries. */
static int find_durable(struct vk_op *op, enum durable *ret, enum vk_save *ret_save, struct cc_err *err) {
    const struct cc_registry *registry = vk_registry(op->provider);
    struct vk_snapshot_record *local cc_cleanup(vk_snapshot_record_free_p) = NULL;
    struct cc_snapshot_identity identity = {0};
    int rc = vk_snapshot_inspect(op->provider, op->spec.vm_name, &local, err);

    *ret = local ? DURABLE_LOCAL_ONLY : DURABLE_NO;
    *ret_save =
        local ? vk_save_classify(local->description, cc_pod_annotation(op->pod, CC_KEY_VM_ID), NULL) : VK_SAVE_NONE;
    if (rc != 0 || !registry)
        return rc;
    rc = cc_snapshot_identify(registry, op->spec.vm_name, CC_TAG_HIBERNATE, &op->arena, &identity, err);
    struct vk_committed committed = {.reference = CC_TAG_HIBERNATE};
    bool names_local = rc == 0 && local && cc_text_equal(local->id, identity.snapshot_id);

    /* A late write may name blobs that were collected meanwhile, or an old copy on this host, which a push would make
     * the newest. */
    if ((rc == CC_PROTOCOL || names_local) && !op->entry->vm && !vk_pod_has_id(op->pod)) {
        rc = vk_commit_find(op, &committed, err);
        if (rc == 0)
            rc = vk_committed_identify(op->provider, op->spec.vm_name, &committed, local, &op->arena, &identity, err);
    }
    /* A guest that could not resume is still hibernated, so that the next rollback can replace it. */
    if (rc != 0 && rc != CC_NOT_FOUND && !cc_code_is_transient(rc) && !op->entry->vm && !vk_pod_has_id(op->pod) &&
        is_copy(op, committed.reference))
        rc = 0;
    /* No retry brings back what the registry did not keep whole. An evicted pod leaves the report to the next one. */
    if (rc == CC_PROTOCOL && !op->entry->vm && (vk_pod_has_id(op->pod) || (!local && op->entry->is_evicted)) &&
        vk_manifest_is_unusable(op->provider, op->spec.vm_name, committed.reference))
        rc = vk_pod_has_id(op->pod) ? CC_NOT_FOUND : 0;
    if (rc == CC_NOT_FOUND && local && is_of_earlier_guest(op, local, *ret_save))
        *ret = DURABLE_NO;
    /* A tag that has lost its config is pushed again from the VM's own save, like one that names another snapshot. */
    if (rc == CC_NOT_FOUND || (rc == CC_PROTOCOL && *ret_save != VK_SAVE_NONE))
        return 0;
    if (rc != 0)
        return cc_err_wrap(err, "identify hibernate tag of %s", op->spec.vm_name);
    *ret = !local                                           ? DURABLE_TAG_ONLY
           : cc_text_equal(local->id, identity.snapshot_id) ? DURABLE_BOTH
                                                            : DURABLE_DIFFERENT;
    if (*ret != DURABLE_BOTH)
        return 0;
    /* The push that wrote the tag may have ended before it had checked the blobs. */
    rc = cc_snapshot_check_blobs(registry, op->spec.vm_name, committed.reference, err);
    if (rc != 0 && rc != CC_PROTOCOL)
        return cc_err_wrap(err, "check hibernate tag of %s", op->spec.vm_name);
    *ret = rc == 0 ? DURABLE_BOTH : DURABLE_LOCAL_ONLY;
    return 0;
}

/* --- no VM is bound ----------------------------------------------------------------------------------------------- */

/* A wake that was reported as failed may have left its VM running: then the guest is not hibernated, whatever its tag
 * says. */
static int bind_leftover(struct vk_op *op, struct cc_err *err) {
    const struct vk_runtime *runtime = &op->provider->options.runtime;
    const struct vk_vm *vm = NULL;
    int rc = runtime->ops->inspect(runtime->ctx, op->spec.vm_name, &vm, err);

    if (rc != 0)
        return rc == CC_NOT_FOUND ? 0 : cc_err_wrap(err, "inspect vm %s", op->spec.vm_name);
    if (cc_text_equal(vm->state, "creating")) {
        vk_stale_create_watch(op->provider, vm);
        rc = cc_err_set(err, CC_UNAVAILABLE, "vm %s is still being created", op->spec.vm_name);
    } else if (!vk_entry_of_vm(op->provider, vm->id, NULL)) {
        vk_entry_bind(op->entry, vm, vk_setup_of_found(op->entry->pod, vm));
    }
    vk_vm_unref(vm);
    return rc;
}

bool vk_awaits_failover(const struct vk_op *op) {
    return cc_pod_fails_over(op->pod) && cc_pod_has_id_of_lost_vm(op->pod);
}

int vk_leave_to_failover(const struct vk_op *op, struct cc_err *err) {
    return cc_err_set(err, CC_NOT_FOUND, "vm %s is gone; a new pod resumes its guest's newest saved state",
                      cc_pod_annotation(op->pod, CC_KEY_VM_ID));
}

/* A pod that still carries an id had a VM that no hibernate was seen to complete. */
int vk_op_find_snapshot(struct vk_op *op, struct cc_err *err) {
    const char *id = cc_pod_annotation(op->pod, CC_KEY_VM_ID);
    bool had_id = !cc_text_is_empty(id);
    enum durable durable;
    enum vk_save save;
    int rc = bind_leftover(op, err);

    if (rc != 0 || op->entry->vm)
        return vk_op_fail(op, "HibernateSnapshotFailed", rc);
    rc = find_durable(op, &durable, &save, err);
    if (rc != 0)
        return vk_op_fail(op, "HibernatePushFailed", rc);
    /* A late request may yet change the tag, and a push waits for that. */
    if (durable == DURABLE_BOTH && vk_tag_writes_pending_ms(op->provider, op->spec.vm_name) > 0)
        durable = DURABLE_LOCAL_ONLY;
    /* Beside an older tag too, when the local snapshot is of this VM: nothing newer is left of it. */
    bool needs_push = vk_registry(op->provider) &&
                      (durable == DURABLE_LOCAL_ONLY || (durable == DURABLE_DIFFERENT && save != VK_SAVE_NONE));
    bool is_usable =
        needs_push || durable == DURABLE_BOTH || save != VK_SAVE_NONE || (durable != DURABLE_NO && !had_id);
    /* The snapshot that the VM was resumed from may be older than the states that a failover has. */
    bool is_behind = had_id && save == VK_SAVE_NONE && cc_pod_fails_over(op->pod);

    if (!is_usable || is_behind) {
        if (had_id)
            vk_loss_report_gone(op->entry, id);
        op->is_final = true;
        return vk_op_fail(
            op, "HibernateSnapshotFailed",
            cc_err_set(err, CC_NOT_FOUND, "vm %s: VM lost before its snapshot was durable", op->spec.vm_name));
    }
    /* Once the VM is gone the host no longer shows whether it was restored after its save. */
    if (had_id && !op->entry->stopped_at_save)
        vk_loss_report_older(op->entry, id);
    rc = needs_push ? vk_hibernate_push(op, err) : 0;
    if (rc == 0)
        vk_hibernate_report(op, !had_id);
    return rc;
}

/* --- a VM that may be down ---------------------------------------------------------------------------------------- */

/* The id is cleared between the push and the remove. So a VM that is down, without a published id and with a durable
 * snapshot that it has not run after, is one whose remove was interrupted. */
static int is_remove_missing(struct vk_op *op, const struct vk_guest *guest, bool *ret, struct cc_err *err) {
    enum durable durable;
    enum vk_save save;

    *ret = false;
    if (vk_pod_has_id(op->pod) || guest->is_running || guest->save == VK_SAVE_EARLIER)
        return 0;
    if (!vk_vm_is_resumable(guest->vm))
        return 0; /* only this VM can be restored from that snapshot */
    int rc = find_durable(op, &durable, &save, err);

    if (rc == CC_PROTOCOL && guest->save != VK_SAVE_NONE)
        return 0; /* the tag has lost its config, and the save is pushed again */
    *ret = rc == 0 && (durable == DURABLE_BOTH || (durable == DURABLE_LOCAL_ONLY && !vk_registry(op->provider)));
    /* Or it is a clone of that snapshot that went down before its id was published. */
    if (*ret && guest->vm && guest->save == VK_SAVE_NONE)
        vk_loss_report_older(op->entry, op->vm_id);
    return rc;
}

int vk_hibernate_needs_push(struct vk_op *op, bool *ret, struct cc_err *err) {
    struct vk_guest guest cc_cleanup(vk_guest_done) = {0};
    enum durable durable;
    enum vk_save save;

    *ret = false;
    if (!vk_registry(op->provider))
        return 0;
    int rc = vk_guest_inspect(op->provider, op->spec.vm_name, op->vm_id, &guest, err);

    if (rc != 0 || guest.is_running || (guest.save != VK_SAVE_FINAL && guest.save != VK_SAVE_LIVE))
        return rc;
    rc = find_durable(op, &durable, &save, err);
    if (rc != 0 && rc != CC_PROTOCOL)
        return rc;
    bool lacks_digest = cc_pod_number(op->pod) > 0 && !vk_commit_is_staged(op); /* after a push that has failed */

    *ret = durable != DURABLE_BOTH || lacks_digest || vk_tag_writes_pending_ms(op->provider, op->spec.vm_name) > 0;
    return 0;
}

enum from { FROM_SAVE, FROM_PUSH, FROM_REMOVE };

/* For FROM_SAVE the VM runs afterwards, or is gone and unbound. */
static int find_missing_step(struct vk_op *op, enum from *ret, struct cc_err *err) {
    const struct vk_runtime *runtime = &op->provider->options.runtime;
    struct vk_guest guest cc_cleanup(vk_guest_done) = {0};
    bool is_missing = false;
    int rc = vk_guest_inspect(op->provider, op->spec.vm_name, op->vm_id, &guest, err);

    *ret = FROM_SAVE;
    if (rc == 0 && !guest.vm)
        vk_entry_unbind(op->entry);
    else if (rc == 0)
        rc = is_remove_missing(op, &guest, &is_missing, err);
    if (rc != 0 || !guest.vm)
        return rc;
    if (is_missing || guest.save == VK_SAVE_FINAL || guest.save == VK_SAVE_LIVE) {
        *ret = is_missing ? FROM_REMOVE : FROM_PUSH;
        vk_entry_set_vm_state(op->entry, VK_VM_SAVED);
        if (!is_missing && guest.save == VK_SAVE_LIVE)
            vk_loss_report_older(op->entry, op->vm_id);
        return 0;
    }
    if (!guest.is_running)
        vk_loss_report_stop(op->entry, guest.vm);
    /* Of a running VM, `vm start` ends a pause that a save has left which was killed with the last process. */
    if (guest.is_running ? op->event == VK_ON_RESTART && runtime->ops->start(runtime->ctx, op->vm_id, err) != 0
                         : vk_launch_stopped(op->entry, guest.vm, NULL, err) != 0)
        return cc_err_wrap(err, "start vm %s", op->spec.vm_name);
    vk_entry_set_vm_state(op->entry, VK_VM_UP);
    /* The VM's record is refreshed now, because the hibernate may fail, and the watchers of memory and disk find a
     * guest only through the process in that record. */
    if (!guest.is_running) {
        vk_guest_done(&guest);
        if (vk_guest_inspect(op->provider, op->spec.vm_name, op->vm_id, &guest, &(struct cc_err){0}) == 0 && guest.vm)
            vk_entry_update_vm(op->entry, guest.vm);
    }
    return 0;
}

int vk_op_retry_hibernate(struct vk_op *op, struct cc_err *err) {
    bool is_inherited = op->event == VK_ON_RESTART;
    enum from from;
    int rc = find_missing_step(op, &from, err);

    if (rc != 0 && is_inherited) {
        /* The last process may have stopped the VM, or begun to remove it. */
        vk_entry_set_vm_state(op->entry, VK_VM_SAVED);
        op->origin = "reconcile";
    }
    /* Event ResumeStartFailed (Warning, Pod): An operation could not be continued after a restart, and is retried. */
    if (rc != 0 || !op->entry->vm)
        return vk_op_fail(op, is_inherited ? "ResumeStartFailed" : "HibernateSnapshotFailed", rc);
    if (from == FROM_REMOVE)
        return vk_op_finish_hibernate(op, err);
    if (is_inherited)
        vk_endpoint_show(op->entry);
    return from == FROM_PUSH ? vk_hibernate_from_push(op, err) : vk_op_hibernate(op, err);
}

static int push_and_commit(struct vk_op *op, struct cc_err *err) {
    int rc = vk_hibernate_push(op, err);

    if (rc != 0)
        return rc;
    cc_ignore(vk_endpoint_clear(op->entry), "the report of the hibernate repeats it");
    vk_entry_set_vm_state(op->entry, VK_VM_REMOVING);
    return 0;
}

int vk_op_retry_remove(struct vk_op *op, struct cc_err *err) {
    bool needs_push;

    if (vk_hibernate_needs_push(op, &needs_push, err) != 0)
        return vk_op_fail(op, "HibernateRemoveFailed", cc_err_wrap(err, "remove vm %s", op->vm_id));
    int rc = needs_push ? push_and_commit(op, err) : 0;

    return rc != 0 ? rc : vk_op_finish_hibernate(op, err);
}

/* If the VM cannot be restored in place, the hibernate is completed and the guest resumes in a clone. */
static int restore_in_place(struct vk_op *op, struct cc_err *err) {
    struct cc_err why = {0};
    int rc = vk_save_roll_back(op, err);

    if (rc != 0 && !cc_fiber_is_canceled() && op->entry->retry_delay_ms >= RESTORE_PATIENCE_MS &&
        vk_vm_is_resumable(op->entry->vm))
        return push_and_commit(op, err);
    if (rc != 0)
        return vk_op_fail(op, "HibernateRollbackFailed", rc);
    if (vk_tag_drop(op, &why) != 0)
        cc_log_warn("hibernate tag of a running vm not deleted", CC_KV("vm", op->spec.vm_name),
                    CC_KV("error", why.msg));
    return 0;
}

int vk_hibernate_undo(struct vk_op *op, struct cc_err *err) {
    struct vk_guest guest cc_cleanup(vk_guest_done) = {0};
    bool is_missing = false;
    int rc = vk_guest_inspect(op->provider, op->spec.vm_name, op->vm_id, &guest, err);

    if (rc == 0)
        rc = is_remove_missing(op, &guest, &is_missing, err);
    if (rc != 0)
        return vk_op_fail(op, "HibernateSnapshotFailed", rc);
    if (!is_missing && vk_guest_is_saved(&guest))
        return restore_in_place(op, err);
    if (!is_missing && guest.save == VK_SAVE_FINAL)
        vk_entry_unbind(op->entry); /* it is gone: the wake accounts for what is left of it */
    else
        vk_entry_set_vm_state(op->entry, is_missing ? VK_VM_REMOVING : VK_VM_UP);
    return 0;
}
