#include "provider/ops/discard.h"

#include "api/namespace.h"
#include "base/text.h"
#include "meta/discarded.h"
#include "meta/epoch.h"
#include "meta/reboot.h"
#include "oci/snapshot_copy.h"
#include "provider/host/launch.h"
#include "provider/host/tag_writes.h"
#include "provider/ops/boot_wait.h"
#include "provider/ops/live_pod.h"
#include "provider/ops/pod_set.h"
#include "provider/ops/tag.h"
#include "provider/publish/events.h"
#include "provider/publish/loss.h"
#include "provider/publish/patch.h"
#include "provider/state/busy.h"
#include "provider/state/transition.h"

#define BOOT_ATTEMPTS 2

/* --- whether ------------------------------------------------------------------------------------------------------ */

/* A rebooted VM gets its id once it has booted. Until then the guest is in its :hibernate tag, which the next pod
 * needs. */
static bool is_failed_reboot(const struct cc_pod *pod) {
    struct cc_memory_id source = cc_pod_memory(pod);

    return *source.digest && cc_text_equal(source.digest, cc_pod_annotation(pod, CC_KEY_BOOT_FROM)) &&
           !vk_pod_has_id(pod);
}

static bool is_exempt(const struct cc_pod *pod) {
    const struct cc_object_meta *meta = &pod->base.meta;

    return (cc_object_is_deleting(meta) && meta->deletion_grace_s == 0) || cc_pod_is_discarded_by_eviction(pod) ||
           is_failed_reboot(pod);
}

bool vk_discard_is_exempt(const struct vk_op *op) {
    return op->entry->has_left || is_exempt(op->pod);
}

/* Kubernetes may delete the pods of a namespace before its sets. */
CC_YIELDS static int does_namespace_stay(struct vk_op *op, bool *ret, struct cc_err *err) {
    struct cc_object_meta namespace;
    CC_DEADLINE_MS(VK_API_CALL_MS);
    int rc = cc_namespace_read(op->provider->options.kube, op->entry->namespace, &op->arena, &namespace, err);

    *ret = rc != 0 || !cc_object_is_deleting(&namespace);
    return rc;
}

/* The set is read first: that is the only request for a set that is being deleted. */
int vk_discard_is_kept(struct vk_op *op, bool *ret, struct cc_err *err) {
    const struct cc_pod *live = NULL;

    *ret = false;
    if (vk_discard_is_exempt(op))
        return 0;
    int rc = vk_set_keeps_discarded_guest(op, ret, err);

    if (rc == 0 && *ret) {
        rc = vk_pod_read(op, &live, err);
        *ret = rc == 0 && !is_exempt(live);
        rc = rc == CC_CONFLICT ? 0 : rc;
    }
    cc_pod_unref(live);
    if (rc == 0 && *ret)
        rc = does_namespace_stay(op, ret, err);
    return rc;
}

/* --- how ---------------------------------------------------------------------------------------------------------- */

static const char *tag_of(struct vk_op *op) {
    return cc_discarded_tag(op->pod->base.meta.uid, &op->arena);
}

/* A runtime without `vm hibernate` leaves the VM running after its save, so only the remove has stopped it. */
CC_YIELDS static int is_half_removed(struct vk_op *op, const struct vk_guest *guest, bool *ret, struct cc_err *err) {
    *ret = op->entry->state.vm == VK_VM_REMOVING || !vk_pod_has_id(op->pod);
    return *ret || guest->save != VK_SAVE_LIVE
               ? 0
               : cc_registry_has_tag(vk_registry(op->provider), op->spec.vm_name, tag_of(op), ret, err);
}

/* The snapshot has the disk however far the boot has come, so a guest that powers off is started again and saved at
 * once. */
int vk_discard_boot(struct vk_op *op, struct vk_guest *guest, struct cc_err *err) {
    bool is_rest = false;
    int rc = is_half_removed(op, guest, &is_rest, err);

    if (rc != 0 || is_rest)
        return rc;
    if (op->entry->pod)
        vk_loss_report_stop(op->entry, guest->vm);
    for (int attempt = 0; rc == 0 && attempt < BOOT_ATTEMPTS && guest->vm && !guest->is_running; attempt++) {
        rc = vk_launch_stopped_for(op->provider, op->pod, guest->vm, NULL, err);
        if (rc == 0 && attempt == 0)
            vk_boot_await(op->provider, op->vm_id, op->spec.os);
        vk_guest_done(guest);
        if (rc == 0)
            rc = vk_guest_inspect(op->provider, op->spec.vm_name, op->vm_id, guest, err);
    }
    if (rc == 0 && guest->vm && !guest->is_running)
        rc = cc_err_set(err, CC_UNAVAILABLE, "it stops right after its start");
    return rc == 0 ? 0 : cc_err_wrap(err, "boot stopped vm %s to save its disk", op->spec.vm_name);
}

/* After a forced deletion the set may be gone too, and nothing would delete the tag. */
CC_YIELDS static int confirm_pod(void *op, struct cc_err *err) {
    return vk_pod_confirm(op, VK_WRITE_ATTEMPTS, err);
}

CC_YIELDS static int begin_write(void *ctx, struct cc_err *err) {
    struct vk_op *op = ctx;

    return vk_tag_write_begin(op->provider, op->spec.vm_name, &(struct cc_push_fence){confirm_pod, op}, err);
}

/* The copy has another digest, so that neither tag is deleted with the other. */
CC_YIELDS static int copy_pushed(struct vk_op *op, const char *tag, struct cc_err *err) {
    const struct cc_registry *registry = vk_registry(op->provider);
    const char *name = op->spec.vm_name;
    struct cc_manifest *manifest = NULL;
    char digest[CC_DIGEST_BYTES];
    int rc = cc_snapshot_read_manifest(registry, name, op->pushed, &manifest, digest, err);

    if (rc != 0 || !manifest)
        return rc != 0 ? rc : cc_err_set(err, CC_UNAVAILABLE, "the registry has lost the snapshot that was pushed");
    cc_discarded_annotate(op->pod, tag, &manifest->annotations, &manifest->arena);
    rc = begin_write(op, err);
    if (rc == 0)
        rc = cc_snapshot_copy(registry, name, manifest, name, tag, digest, err);
    cc_manifest_free(manifest);
    return rc;
}

int vk_discard_push(struct vk_op *op, struct cc_err *err) {
    const char *name = op->spec.vm_name, *tag = tag_of(op);
    bool uploads = !*op->pushed;
    struct cc_mono start = cc_now_mono();
    int rc = uploads ? vk_tag_push_in_slot(op, tag, &(struct cc_push_fence){begin_write, op}, err)
                     : copy_pushed(op, tag, err);

    vk_tag_write_end_push(op->provider, name, rc, err);
    if (uploads)
        vk_count1(op->provider->metrics.snapshot_push, rc == 0 ? "ok" : "failed");
    if (rc != 0)
        return cc_err_wrap(err, "push snapshot of vm %s before delete", name);
    if (uploads)
        vk_observe_since(op->provider->metrics.push_seconds, start, op->entry->namespace);
    /* Event SnapshotKept (Normal, Pod): A deleted pod's guest is saved under the tag that the message names, or the
     * `:latest` of an earlier set has got a kept tag. */
    vk_event_normal(op->provider, op->pod, "SnapshotKept", "the guest is saved as %s:%s before its VM is removed", name,
                    tag);
    return 0;
}

int vk_discard_judge_failure(const struct vk_op *op, struct cc_err *err) {
    const struct cc_pod *pod = vk_entry_newest(op->entry, op->pod);

    if (err->code == CC_CANCELED || cc_text_equal(err->reason, VK_POD_BUSY))
        return err->code;
    if (cc_flag_is_set(&pod->base.meta.annotations, CC_KEY_DISCARD_SNAPSHOT)) {
        vk_event_warn(op->provider, op->pod, "SnapshotSkipped",
                      "the guest is removed unsaved, as " CC_KEY_DISCARD_SNAPSHOT " allows: %s", err->msg);
        return 0;
    }
    /* The callers of a delete take NOT_FOUND for success. */
    if (err->code == CC_NOT_FOUND)
        err->code = CC_UNAVAILABLE;
    return cc_err_wrap(err,
                       "the guest stays until it is saved; to give it up, run `kubectl annotate pod -n %s "
                       "%s " CC_KEY_DISCARD_SNAPSHOT "=true`",
                       op->entry->namespace, op->entry->name);
}
