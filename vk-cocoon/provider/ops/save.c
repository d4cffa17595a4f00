#include "provider/save.h"

#include "base/alloc.h"
#include "base/text.h"
#include "obs/log.h"

#define VERB_FINAL "hibernate"
#define VERB_LIVE "save"
/* How long a stopping daemon waits for a rollback. With the drain before it this stays within systemd's stop timeout;
 * a restore that takes longer continues without us. */
#define CANCELED_ROLLBACK_MS 45000

/* --- the description ---------------------------------------------------------------------------------------------- */

/* Later releases read what this one stored: keep the format. */
static char *describe(const char *verb, const char *vm_id, const char *started) {
    return cc_xasprintf("vk-cocoon %s vm=%s started=%s", verb, vm_id, started);
}

static enum vk_save classify_as(enum vk_save kind, const char *description, const char *vm_id, const char *started) {
    char *prefix cc_cleanup(cc_free_p) = describe(kind == VK_SAVE_FINAL ? VERB_FINAL : VERB_LIVE, vm_id, "");

    if (!cc_text_starts_with(description, prefix))
        return VK_SAVE_NONE;
    return !started || cc_text_equal(description + strlen(prefix), started) ? kind : VK_SAVE_EARLIER;
}

enum vk_save vk_save_classify(const char *description, const char *vm_id, const char *started) {
    enum vk_save save = classify_as(VK_SAVE_FINAL, cc_text_or(description, ""), vm_id, started);

    return save != VK_SAVE_NONE ? save : classify_as(VK_SAVE_LIVE, cc_text_or(description, ""), vm_id, started);
}

/* --- inspecting --------------------------------------------------------------------------------------------------- */

/* *ret NULL: there is none. */
static int inspect_snapshot(const struct vk_runtime *runtime, const char *name, struct vk_snapshot_record **ret,
                            struct cc_err *err) {
    int rc = runtime->ops->snapshot_inspect(runtime->ctx, name, ret, err);

    return rc == 0 || rc == CC_NOT_FOUND ? 0 : cc_err_wrap(err, "inspect local snapshot %s", name);
}

int vk_save_inspect(struct vk_provider *provider, const char *vm_name, const char *vm_id, const char *started,
                    enum vk_save *ret, struct cc_err *err) {
    struct vk_snapshot_record *record cc_cleanup(vk_snapshot_record_free_p) = NULL;
    int rc = inspect_snapshot(&provider->options.runtime, vm_name, &record, err);

    *ret = record ? vk_save_classify(record->description, vm_id, started) : VK_SAVE_NONE;
    return rc;
}

void vk_guest_done(struct vk_guest *guest) {
    vk_vm_unref(guest->vm);
    *guest = (struct vk_guest){0};
}

bool vk_guest_is_saved(const struct vk_guest *guest) {
    return guest->vm && guest->save == VK_SAVE_FINAL;
}

int vk_guest_inspect(struct vk_provider *provider, const char *vm_name, const char *vm_id, struct vk_guest *ret,
                     struct cc_err *err) {
    const struct vk_runtime *runtime = &provider->options.runtime;
    int rc = runtime->ops->await_save(runtime->ctx, vm_id, err);

    *ret = (struct vk_guest){0};
    if (rc == 0)
        rc = runtime->ops->inspect(runtime->ctx, vm_id, &ret->vm, err);
    if (rc != 0 && rc != CC_NOT_FOUND)
        return cc_err_wrap(err, "inspect vm %s", vm_name);
    ret->is_running = ret->vm && vk_vm_is_running(ret->vm);
    if (ret->is_running)
        return 0;
    return vk_save_inspect(provider, vm_name, vm_id, ret->vm ? ret->vm->started : NULL, &ret->save, err);
}

/* --- saving ------------------------------------------------------------------------------------------------------- */

static int capture(struct vk_provider *provider, struct vk_entry *entry, const struct cc_pod *pod,
                   const struct vk_vm *vm, struct cc_err *err) {
    const struct vk_runtime *runtime = &provider->options.runtime;
    const char *name = cc_pod_annotation(pod, CC_KEY_VM_NAME);
    char *final cc_cleanup(cc_free_p) = describe(VERB_FINAL, vm->id, vm->started);
    char *live cc_cleanup(cc_free_p) = describe(VERB_LIVE, vm->id, vm->started);
    int rc;

    entry->unjudged = true;
    rc = runtime->ops->hibernate(runtime->ctx, name, vm->id, final, err);
    if (rc != CC_UNSUPPORTED)
        return rc;
    entry->unjudged = false;
    rc = runtime->ops->snapshot_save(runtime->ctx, name, vm->id, live, err);
    if (rc == 0)
        vk_event_normal(provider, pod, "SavedWhileRunning",
                        "vm hibernate is not available for this VM: what the guest does from now on is not saved");
    return rc;
}

/* The name may still carry the snapshot that the guest was resumed from. A save that reports success and did nothing
 * would let that old copy be pushed and the VM be removed, so the snapshot's id must have changed. */
static int take(struct vk_provider *provider, struct vk_entry *entry, const struct cc_pod *pod, const char *vm_id,
                struct cc_err *err) {
    const struct vk_runtime *runtime = &provider->options.runtime;
    const char *name = cc_pod_annotation(pod, CC_KEY_VM_NAME);
    struct vk_snapshot_record *before cc_cleanup(vk_snapshot_record_free_p) = NULL;
    struct vk_snapshot_record *after cc_cleanup(vk_snapshot_record_free_p) = NULL;
    struct vk_guest guest cc_cleanup(vk_guest_done) = {0};
    int rc = vk_guest_inspect(provider, name, vm_id, &guest, err);

    if (rc != 0)
        return rc;
    if (!guest.is_running)
        return cc_err_set(err, CC_UNAVAILABLE, "vm %s is not running", vm_id);
    rc = inspect_snapshot(runtime, name, &before, err);
    if (rc == 0)
        rc = capture(provider, entry, pod, guest.vm, err);
    if (rc == 0)
        rc = inspect_snapshot(runtime, name, &after, err);
    if (rc != 0)
        return rc;
    if (!after || (before && cc_text_equal(before->id, after->id)))
        return cc_err_set(err, CC_PROTOCOL, "cocoon snapshot save reported success and made no snapshot: %s is %s",
                          name, after ? after->id : "absent");
    entry->stopped_at_save = entry->unjudged;
    return 0;
}

int vk_save_take(struct vk_provider *provider, struct vk_entry *entry, const struct cc_pod *pod, const char *vm_id,
                 struct cc_err *err) {
    /* A `vm start` that the exit handler decided on earlier must not arrive after the stop. */
    int rc = cc_mutex_lock(&entry->exit_handling, err);

    if (rc != 0)
        return rc;
    rc = take(provider, entry, pod, vm_id, err);
    cc_mutex_unlock(&entry->exit_handling);
    return rc;
}

/* --- resuming ----------------------------------------------------------------------------------------------------- */

/* The VM is inspected right before the restore, which would set a running guest back, and after it, because a restore
 * that reports an error may have worked. */
static int roll_back(struct vk_provider *provider, struct vk_entry *entry, const char *vm_name, const char *vm_id,
                     struct cc_err *err) {
    const struct vk_runtime *runtime = &provider->options.runtime;
    struct vk_guest guest cc_cleanup(vk_guest_done) = {0};
    struct cc_err refusal = {0};
    int rc = vk_guest_inspect(provider, vm_name, vm_id, &guest, err);

    if (rc == 0 && vk_guest_is_saved(&guest)) {
        cc_log_info("resuming a stopped vm from its snapshot", CC_KV("vm", vm_name));
        entry->stopped_at_save = false;
        cc_ignore(runtime->ops->restore(runtime->ctx, vm_id, vm_name, &refusal), "the inspect decides");
        vk_guest_done(&guest);
        rc = vk_guest_inspect(provider, vm_name, vm_id, &guest, err);
    }
    if (rc != 0)
        return rc;
    if (!guest.is_running)
        return cc_err_set(err, CC_UNAVAILABLE, "resume vm %s: %s", vm_name,
                          refusal.code != 0 ? refusal.msg : "it is not running");
    entry->unjudged = false;
    if (entry->vm && cc_text_equal(entry->vm->id, vm_id))
        vk_entry_refresh_vm(provider, entry, guest.vm);
    return 0;
}

int vk_save_roll_back(struct vk_provider *provider, struct vk_entry *entry, const char *vm_name, const char *vm_id,
                      struct cc_err *err) {
    if (!cc_fiber_is_canceled()) {
        int rc = roll_back(provider, entry, vm_name, vm_id, err);

        if (rc == 0 || !cc_fiber_is_canceled())
            return rc;
    }
    CC_SHIELD_MS(CANCELED_ROLLBACK_MS);

    return roll_back(provider, entry, vm_name, vm_id, err);
}

void vk_save_discard(struct vk_provider *provider, const char *vm_name, const char *vm_id) {
    const struct vk_runtime *runtime = &provider->options.runtime;
    struct vk_guest guest cc_cleanup(vk_guest_done) = {0};
    enum vk_save save = VK_SAVE_NONE;
    struct cc_err err = {0};
    int rc = vk_save_inspect(provider, vm_name, vm_id, NULL, &save, &err);

    if (rc == 0 && save != VK_SAVE_NONE)
        rc = vk_guest_inspect(provider, vm_name, vm_id, &guest, &err);
    if (rc == 0 && guest.is_running)
        rc = runtime->ops->snapshot_remove(runtime->ctx, vm_name, &err);
    if (rc != 0)
        cc_log_warn("snapshot of a cancelled hibernate not removed", CC_KV("vm", vm_name), CC_KV("error", err.msg));
}

int vk_guest_start(struct vk_provider *provider, const char *vm_name, const char *vm_id, struct cc_err *err) {
    const struct vk_runtime *runtime = &provider->options.runtime;
    struct vk_guest guest cc_cleanup(vk_guest_done) = {0};
    int rc = vk_guest_inspect(provider, vm_name, vm_id, &guest, err);

    if (rc != 0 || guest.is_running)
        return rc;
    return vk_guest_is_saved(&guest) ? runtime->ops->restore(runtime->ctx, vm_id, vm_name, err)
                                     : runtime->ops->start(runtime->ctx, vm_id, err);
}
