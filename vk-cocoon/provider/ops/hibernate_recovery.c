/* What is left of a hibernate after a crash, a reboot or a failed attempt: decisions 47, 48, 86 and 94.
 *
 * A complete local save is the guest until the VM has run after it: it is pushed or restored, and the VM is never
 * cold-booted over it. Where only something older is left, that is reported as a loss. */
#include "provider/hibernate_steps.h"

#include "base/text.h"
#include "obs/log.h"
#include "oci/reference.h"
#include "provider/loss.h"
#include "provider/save.h"

/* A restore that has failed until the retry delay is this long is given up for a push and a clone. */
#define RESTORE_PATIENCE_MS 60000

enum durable { DURABLE_NO, DURABLE_TAG_ONLY, DURABLE_LOCAL_ONLY, DURABLE_BOTH, DURABLE_DIFFERENT };

static bool has_registry(const struct vk_hibernation *work) {
    return vk_snapshots_registry(work->provider->options.snapshots) != NULL;
}

/* Where the snapshot of this VM name is. BOTH: the tag names the local one; DIFFERENT: another one. *ret_save: what the
 * local one is to the VM whose id the pod carries. */
static int find_durable(struct vk_hibernation *work, enum durable *ret, enum vk_save *ret_save, struct cc_err *err) {
    const struct cc_registry *registry = vk_snapshots_registry(work->provider->options.snapshots);
    const struct vk_runtime *runtime = &work->provider->options.runtime;
    struct vk_snapshot_record *local cc_cleanup(vk_snapshot_record_free_p) = NULL;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_snapshot_identity identity = {0};
    int rc = runtime->ops->snapshot_inspect(runtime->ctx, work->spec.vm_name, &local, err);

    *ret = local ? DURABLE_LOCAL_ONLY : DURABLE_NO;
    *ret_save =
        local ? vk_save_classify(local->description, cc_pod_annotation(work->pod, CC_KEY_VM_ID), NULL) : VK_SAVE_NONE;
    if (rc != 0 && rc != CC_NOT_FOUND)
        return cc_err_wrap(err, "inspect local snapshot %s", work->spec.vm_name);
    if (!registry)
        return 0;
    rc = cc_snapshot_identify(registry, work->spec.vm_name, CC_TAG_HIBERNATE, &arena, &identity, err);
    if (rc == CC_NOT_FOUND)
        return 0;
    if (rc != 0)
        return cc_err_wrap(err, "identify hibernate tag of %s", work->spec.vm_name);
    *ret = !local                                           ? DURABLE_TAG_ONLY
           : cc_text_equal(local->id, identity.snapshot_id) ? DURABLE_BOTH
                                                            : DURABLE_DIFFERENT;
    return 0;
}

static bool is_local_durable(const struct vk_hibernation *work, enum durable durable) {
    return durable == DURABLE_BOTH || (durable == DURABLE_LOCAL_ONLY && !has_registry(work));
}

/* --- no VM is tracked --------------------------------------------------------------------------------------------- */

/* A wake that was called failed may have left its VM running: then it is not asleep, whatever its tag says. *ret_found:
 * it is tracked from now on. */
static int look_for_vm(struct vk_hibernation *work, bool *ret_found, struct cc_err *err) {
    const struct vk_runtime *runtime = &work->provider->options.runtime;
    const struct vk_vm *vm = NULL;
    struct vk_entry *owner;
    int rc = runtime->ops->inspect(runtime->ctx, work->spec.vm_name, &vm, err);

    *ret_found = false;
    if (rc == CC_NOT_FOUND)
        return 0;
    if (rc != 0)
        return cc_err_wrap(err, "inspect vm %s", work->spec.vm_name);
    owner = vk_entry_of_vm(work->provider, vm->id, NULL);
    if (cc_text_equal(vm->state, "creating")) {
        vk_stale_create_watch(work->provider, vm);
        rc = cc_err_set(err, CC_UNAVAILABLE, "vm %s is still being created", work->spec.vm_name);
    } else if ((!owner || owner == work->entry) && vk_entry_is(work->entry, work->pod->base.meta.uid)) {
        vk_entry_bind(work->provider, work->entry, vm);
        *ret_found = true;
    }
    vk_vm_unref(vm);
    return rc;
}

/* Hibernation is requested and no VM is tracked. Find the VM or confirm a durable snapshot; otherwise fail. A pod that
 * still carries an id had a VM that no hibernate was seen to complete. */
static int settle(struct vk_hibernation *work, bool *ret_final, struct cc_err *err) {
    const char *id = cc_pod_annotation(work->pod, CC_KEY_VM_ID);
    bool had_id = !cc_text_is_empty(id), is_found;
    enum durable durable;
    enum vk_save save;
    int rc = look_for_vm(work, &is_found, err);

    if (rc != 0)
        return vk_hibernation_failed(work, "HibernateSnapshotFailed", rc);
    if (is_found)
        return 0;
    rc = find_durable(work, &durable, &save, err);
    if (rc != 0)
        return vk_hibernation_failed(work, "HibernatePushFailed", rc);
    /* Beside an older tag too, when the local snapshot is of this VM: nothing newer is left of it. */
    bool needs_push =
        has_registry(work) && (durable == DURABLE_LOCAL_ONLY || (durable == DURABLE_DIFFERENT && save != VK_SAVE_NONE));
    bool is_usable =
        needs_push || durable == DURABLE_BOTH || save != VK_SAVE_NONE || (durable != DURABLE_NO && !had_id);

    if (!is_usable) {
        if (had_id)
            vk_loss_report_gone(work->provider, work->entry, id);
        *ret_final = true;
        return vk_hibernation_failed(
            work, "HibernateSnapshotFailed",
            cc_err_set(err, CC_NOT_FOUND, "vm %s: VM lost before its snapshot was durable", work->spec.vm_name));
    }
    /* Once the VM is gone the host no longer shows whether it was restored after its save. */
    if (had_id && !work->entry->stopped_at_save)
        vk_loss_report_older(work->provider, work->entry, id);
    rc = needs_push ? vk_hibernation_push(work, err) : 0;
    if (rc != 0)
        return vk_hibernation_failed(work, "HibernatePushFailed", rc);
    vk_hibernation_report(work, !had_id);
    return 0;
}

int vk_hibernate_settle(struct vk_provider *provider, struct vk_entry *entry, bool *ret_final, const char **ret_reason,
                        struct cc_err *err) {
    struct vk_hibernation work;
    int rc;

    *ret_final = false;
    vk_hibernation_init(&work, provider, entry, ret_reason);
    rc = settle(&work, ret_final, err);
    vk_hibernation_done(&work);
    return rc;
}

/* --- a VM that may be down ---------------------------------------------------------------------------------------- */

/* The id is cleared between the push and the remove. So a VM that is down, without a published id and with a durable
 * snapshot that it has not run after, is one whose remove was interrupted. */
static int is_remove_missing(struct vk_hibernation *work, const struct vk_guest *guest, bool had_id, bool *ret,
                             struct cc_err *err) {
    enum durable durable;
    enum vk_save save;
    int rc;

    *ret = false;
    if (had_id || guest->is_running || guest->save == VK_SAVE_EARLIER)
        return 0;
    rc = find_durable(work, &durable, &save, err);
    *ret = rc == 0 && is_local_durable(work, durable);
    /* Or it is a clone of that snapshot that went down before its id was published. */
    if (*ret && guest->vm && guest->save == VK_SAVE_NONE)
        vk_loss_report_older(work->provider, work->entry, work->vm_id);
    return rc;
}

static int prepare(struct vk_hibernation *work, bool had_id, bool always_start, enum vk_hibernate_from *ret,
                   struct cc_err *err) {
    const struct vk_runtime *runtime = &work->provider->options.runtime;
    struct vk_guest guest cc_cleanup(vk_guest_done) = {0};
    struct vk_entry *entry = work->entry;
    bool is_missing;
    int rc = vk_guest_inspect(work->provider, work->spec.vm_name, work->vm_id, &guest, err);

    if (rc != 0 || !vk_entry_has_vm(entry, work->pod->base.meta.uid, work->vm_id))
        return rc;
    if (!guest.vm) {
        vk_entry_forget_vm(work->provider, entry);
        return 0;
    }
    rc = is_remove_missing(work, &guest, had_id, &is_missing, err);
    if (rc != 0)
        return rc;
    if (is_missing || guest.save == VK_SAVE_FINAL || guest.save == VK_SAVE_LIVE) {
        *ret = is_missing ? VK_HIBERNATE_FROM_REMOVE : VK_HIBERNATE_FROM_PUSH;
        entry->unjudged = true;
        if (!is_missing && guest.save == VK_SAVE_LIVE)
            vk_loss_report_older(work->provider, work->entry, work->vm_id);
        return 0;
    }
    if (!guest.is_running)
        vk_loss_report_stop(work->provider, entry, guest.vm);
    /* Of a running VM, `vm start` ends a pause that a killed save has left. */
    if ((!guest.is_running || always_start) && runtime->ops->start(runtime->ctx, work->vm_id, err) != 0)
        return cc_err_wrap(err, "start vm %s", work->spec.vm_name);
    entry->unjudged = false;
    return 0;
}

int vk_hibernate_prepare(struct vk_provider *provider, struct vk_entry *entry, bool had_id, bool always_start,
                         enum vk_hibernate_from *ret, struct cc_err *err) {
    const char *reason = NULL;
    struct vk_hibernation work;
    int rc;

    *ret = VK_HIBERNATE_FROM_SAVE;
    vk_hibernation_init(&work, provider, entry, &reason);
    rc = prepare(&work, had_id, always_start, ret, err);
    vk_hibernation_done(&work);
    return rc;
}

int vk_hibernate_from(struct vk_provider *provider, struct vk_entry *entry, enum vk_hibernate_from from,
                      const char **ret_reason, struct cc_err *err) {
    return from == VK_HIBERNATE_FROM_REMOVE
               ? vk_hibernate_finish(provider, entry, ret_reason, err)
               : vk_hibernate(provider, entry, from == VK_HIBERNATE_FROM_PUSH, ret_reason, err);
}

/* The VM cannot be restored in place, so the hibernate is completed and the guest resumes in a clone. */
static int push_for_clone(struct vk_hibernation *work, struct cc_err *err) {
    int rc = vk_hibernation_push(work, err);

    if (rc != 0)
        return vk_hibernation_failed(work, "HibernatePushFailed", rc);
    if (!vk_entry_has_vm(work->entry, work->pod->base.meta.uid, work->vm_id))
        return 0;
    cc_ignore(vk_endpoint_clear(work->provider, work->entry), "the report of the hibernate repeats it");
    work->entry->remove_owed = true;
    return 0;
}

static int restore_in_place(struct vk_hibernation *work, struct cc_err *err) {
    struct cc_err why = {0};
    int rc = vk_save_roll_back(work->provider, work->entry, work->spec.vm_name, work->vm_id, err);

    if (rc != 0 && !cc_fiber_is_canceled() && work->entry->retry.delay_ms >= RESTORE_PATIENCE_MS)
        return push_for_clone(work, err);
    if (rc != 0)
        return vk_hibernation_failed(work, "HibernateRollbackFailed", rc);
    if (vk_tag_drop(work->provider, work->entry, work->pod, &why) != 0)
        cc_log_warn("hibernate tag of a running vm not deleted", CC_KV("vm", work->spec.vm_name),
                    CC_KV("error", why.msg));
    return 0;
}

static int undo(struct vk_hibernation *work, struct cc_err *err) {
    bool had_id = !cc_text_is_empty(cc_pod_annotation(work->pod, CC_KEY_VM_ID)), is_missing = false;
    struct vk_guest guest cc_cleanup(vk_guest_done) = {0};
    struct vk_entry *entry = work->entry;
    int rc = vk_guest_inspect(work->provider, work->spec.vm_name, work->vm_id, &guest, err);

    if (rc == 0)
        rc = is_remove_missing(work, &guest, had_id, &is_missing, err);
    if (rc != 0 || !vk_entry_has_vm(entry, work->pod->base.meta.uid, work->vm_id))
        return rc;
    if (!is_missing && vk_guest_is_saved(&guest))
        return restore_in_place(work, err);
    if (!is_missing && guest.save == VK_SAVE_FINAL) {
        vk_entry_forget_vm(work->provider, entry); /* it is gone: the wake settles what is left of it */
        return 0;
    }
    entry->unjudged = false;
    entry->remove_owed = is_missing;
    return 0;
}

int vk_hibernate_undo(struct vk_provider *provider, struct vk_entry *entry, const char **ret_reason,
                      struct cc_err *err) {
    struct vk_hibernation work;
    int rc;

    vk_hibernation_init(&work, provider, entry, ret_reason);
    rc = undo(&work, err);
    vk_hibernation_done(&work);
    return rc;
}

void vk_hibernate_clean_up(struct vk_provider *provider, struct vk_entry *entry) {
    const struct vk_runtime *runtime = &provider->options.runtime;
    struct vk_guest guest cc_cleanup(vk_guest_done) = {0};
    const char *reason = NULL;
    struct vk_hibernation work;
    struct cc_err err = {0};

    vk_hibernation_init(&work, provider, entry, &reason);
    /* A save that was killed together with the daemon leaves the VM paused, and `vm start` ends the pause. */
    if (vk_guest_inspect(provider, work.spec.vm_name, work.vm_id, &guest, &err) == 0 && guest.is_running &&
        runtime->ops->start(runtime->ctx, work.vm_id, &err) == 0)
        vk_save_discard(provider, work.spec.vm_name, work.vm_id);
    vk_hibernation_done(&work);
}
