#include "provider/recovery/lost_upload.h"

#include <inttypes.h>

#include "base/alloc.h"
#include "base/text.h"
#include "meta/guest_size.h"
#include "meta/snapshot_owner.h"
#include "provider/host/space.h"
#include "provider/host/vms.h"
#include "provider/ops/boot_wait.h"
#include "provider/ops/push_image.h"
#include "runtime/resumable.h"

#define SPARE_MEMORY_BYTES (INT64_C(512) << 20) /* for the hypervisor, and for guests that grow meanwhile */

struct upload {
    struct vk_provider *provider;
    const struct vk_runtime *runtime;
    const struct cc_lost_vm *lost;
    const char *vm_id, *tag, *snapshot;
    struct vk_guest guest;
    struct cc_arena arena;
};

static void upload_done(struct upload *upload) {
    vk_guest_done(&upload->guest);
    cc_arena_done(&upload->arena);
}

CC_YIELDS static int inspect(struct upload *upload, const char *snapshot, struct cc_err *err) {
    vk_guest_done(&upload->guest);
    upload->snapshot = snapshot;
    return vk_guest_inspect(upload->provider, snapshot, upload->vm_id, &upload->guest, err);
}

/* --- a VM that has only its disk ---------------------------------------------------------------------------------- */

/* The scheduler does not count this VM. */
static int check_memory(const struct upload *upload, struct cc_err *err) {
    const struct vk_provider_options *options = &upload->provider->options;
    int64_t needed = upload->guest.vm->memory_bytes + SPARE_MEMORY_BYTES;

    if (!options->available_memory || options->available_memory() >= needed)
        return 0;
    return cc_err_set(err, CC_LIMIT, "its boot needs %" PRId64 " MiB of free memory; move other guests off the host",
                      needed >> 20);
}

CC_YIELDS static int start(struct upload *upload, struct cc_err *err) {
    const struct vk_isolation *isolation = &upload->provider->options.isolation;
    const struct vk_vm *vm = upload->guest.vm;

    if (check_memory(upload, err) != 0)
        return err->code;
    int rc = isolation->ops ? isolation->ops->begin_disconnected(isolation->ctx, vm, upload->lost->network, err) : 0;
    bool has_begun = isolation->ops && rc == 0;

    if (rc == CC_UNSUPPORTED && !cc_vm_id_is_listed(upload->provider->owners->save_requests, vm->id))
        return cc_err_wrap(
            err,
            "to boot and save it with its network, run `kubectl annotate --overwrite node %s " CC_KEY_SAVE_VMS
            "=%s`. It cannot be disconnected",
            upload->provider->options.node_name, vm->id);
    if (rc != 0 && rc != CC_UNSUPPORTED)
        return cc_err_wrap(err, "disconnect it");
    rc = upload->runtime->ops->start(upload->runtime->ctx, vm->id, err);
    if (has_begun)
        isolation->ops->end(isolation->ctx, vm->name, NULL);
    return rc;
}

/* The snapshot has the disk however far the boot has come. So a guest that hangs is saved as it is, and one that powers
 * off is started again and saved at once. */
CC_YIELDS static int boot(struct upload *upload, struct cc_err *err) {
    int rc = 0;

    for (int attempt = 0; rc == 0 && attempt < 2 && upload->guest.vm && !upload->guest.is_running; attempt++) {
        rc = start(upload, err);
        if (rc == 0 && attempt == 0)
            vk_boot_await(upload->provider, upload->vm_id, upload->lost->os);
        if (rc == 0)
            rc = inspect(upload, upload->snapshot, err);
    }
    return rc != 0 || upload->guest.is_running ? rc : cc_err_set(err, CC_UNAVAILABLE, "it stops right after its start");
}

/* --- the snapshot ------------------------------------------------------------------------------------------------- */

static const char *describe(struct upload *upload, enum vk_save kind) {
    char *text cc_cleanup(cc_free_p) = vk_save_describe(kind, upload->vm_id, upload->guest.vm->started);

    return cc_arena_printf(&upload->arena, "%s" VK_DESCRIPTION_HAS_ENV, text);
}

CC_YIELDS static int save(struct upload *upload, struct cc_err *err) {
    const struct vk_runtime *runtime = upload->runtime;
    const char *name = upload->snapshot;
    struct vk_snapshot_record *before cc_cleanup(vk_snapshot_record_free_p) = NULL;
    struct vk_snapshot_record *after cc_cleanup(vk_snapshot_record_free_p) = NULL;
    struct vk_space_claim claim cc_cleanup(vk_space_release) = {0};
    int rc = vk_snapshot_inspect(upload->provider, name, &before, err);

    /* A save that was killed leaves the VM paused, and `vm start` ends the pause. */
    if (rc == 0)
        rc = upload->guest.is_running ? runtime->ops->start(runtime->ctx, upload->vm_id, err) : boot(upload, err);
    if (rc == 0)
        rc = vk_space_admit_save(upload->provider, upload->guest.vm, VK_SPACE_LOST, &claim, err);
    if (rc != 0)
        return rc;
    rc = runtime->ops->hibernate(runtime->ctx, name, upload->vm_id, describe(upload, VK_SAVE_FINAL), err);
    if (rc == CC_UNSUPPORTED)
        rc = runtime->ops->snapshot_save(runtime->ctx, name, upload->vm_id, describe(upload, VK_SAVE_LIVE), err);
    if (rc == 0)
        rc = vk_snapshot_inspect(upload->provider, name, &after, err);
    if (rc == 0 && (!after || (before && cc_text_equal(before->id, after->id))))
        return cc_err_set(err, CC_PROTOCOL, "cocoon reported success and did not make snapshot %s", name);
    return rc;
}

/* It is shared with no other namespace, and uses no base: the VM's repository belongs to its successor now. */
CC_YIELDS static int push(struct upload *upload, struct cc_err *err) {
    struct vk_snapshots *snapshots = upload->provider->options.snapshots;
    const struct cc_lost_vm *lost = upload->lost;
    const struct vk_vm *vm = upload->guest.vm;
    const struct cc_snapshot_owner owner = {
        lost->cluster,        lost->namespace, lost->set, lost->role, .namespace_uids = lost->namespace_uid,
        .tokens = lost->token};
    struct cc_strmap annotations = {0};
    const struct vk_push_target target = {.snapshot = upload->snapshot,
                                          .vm_name = lost->vm_name,
                                          .tag = upload->tag,
                                          .base_image = lost->image,
                                          .annotations = &annotations,
                                          .namespace = lost->namespace};
    const struct vk_pushed_image image = {lost->namespace,      upload->snapshot, vm ? vm->image : "", "",
                                          vm ? vm->mounts : "", lost->image};

    cc_snapshot_owner_apply(&owner, &annotations, &upload->arena);
    cc_strmap_set(&annotations, &upload->arena, CC_ANNOTATION_KEPT_AS, upload->tag);
    if (lost->is_counted && vm)
        cc_strmap_set(&annotations, &upload->arena, CC_ANNOTATION_GUEST_SIZE,
                      cc_guest_size_encode(cc_guest_size_make(vm->memory_bytes, vm->cpus), &upload->arena));
    if (vk_pushed_image_confirm(upload->provider, &image, &annotations, &upload->arena, err) != 0)
        return err->code;
    return vk_snapshots_push(snapshots, &target, err);
}

CC_YIELDS static int check_can_push(const struct upload *upload, struct cc_err *err) {
    const struct vk_keys *keys = vk_snapshots_keys(upload->provider->options.snapshots);
    const struct vk_vm *vm = upload->guest.vm;
    struct cc_snapshot_key key;

    if (keys->mode == CC_ENCRYPTION_OFF && upload->lost->needs_encryption)
        return cc_err_set(
            err, CC_UNAVAILABLE,
            "its pod expected encryption, which is off on this node; set the chart value encryption.mode");
    if (vm &&
        (vk_vm_check_resumable(vm, err) != 0 || vk_space_check_spool(upload->provider, vm->memory_bytes, err) != 0))
        return err->code;
    return keys->mode == CC_ENCRYPTION_ENCRYPT ? vk_keys_current(keys, upload->lost->namespace, &key, err) : 0;
}

int vk_lost_upload(struct vk_provider *provider, const char *vm_id, const struct cc_lost_vm *lost, struct cc_err *err) {
    struct upload upload cc_cleanup(upload_done) = {provider, &provider->options.runtime, lost, .vm_id = vm_id};

    upload.tag = cc_lost_vm_tag(vm_id, &upload.arena);
    /* A shutdown or a hibernate has saved it under its own name, and an earlier attempt under the other. */
    int rc = inspect(&upload, lost->vm_name, err);

    if (rc == 0 && upload.guest.save != VK_SAVE_FINAL)
        rc = inspect(&upload, vk_set_aside_snapshot(lost->vm_name, &upload.arena), err);
    if (rc != 0 || (!upload.guest.vm && upload.guest.save != VK_SAVE_FINAL))
        return rc;
    if (!vk_registry(provider))
        return cc_err_set(err, CC_UNSUPPORTED, "this node has no registry");
    rc = cc_snapshot_check_blobs(vk_registry(provider), lost->vm_name, upload.tag, err);
    if (rc != CC_NOT_FOUND && rc != CC_PROTOCOL)
        return rc;
    rc = check_can_push(&upload, err);
    if (rc == 0 && upload.guest.save != VK_SAVE_FINAL)
        rc = save(&upload, err);
    return rc != 0 ? rc : push(&upload, err);
}
