#include "provider/ops/mounts.h"

#include "base/text.h"
#include "meta/mounts.h"
#include "provider/guest/guest.h"
#include "provider/ops/source_access.h"
#include "runtime/image_name.h"
#include "runtime/mounts.h"
#include "snapshots/mounts.h"

static int read_annotation(struct vk_op *op, const char *key, struct cc_mounts *ret, struct cc_err *err) {
    if (cc_mounts_parse(cc_pod_annotation(op->pod, key), &op->arena, ret, err) != 0)
        return cc_err_wrap(err, "annotation %s", key);
    return 0;
}

int vk_mounts_check_boot(struct vk_op *op, struct cc_err *err) {
    struct cc_mounts wanted;
    int rc = read_annotation(op, CC_KEY_MOUNTS, &wanted, err);

    if (rc != 0 || wanted.count == 0)
        return rc;
    if (op->type->control != VK_CONTROL_FULL)
        return cc_err_set(err, CC_UNSUPPORTED, "only Linux guests can have mounts; remove them");
    return vk_mounts_require(&op->provider->options.runtime, err);
}

static bool has_mount(const struct cc_mounts *mounts, const struct cc_mount *wanted) {
    for (const struct cc_mount *mount = mounts->items; mount < mounts->items + mounts->count; mount++) {
        if (cc_text_equal(mount->image, wanted->image) && cc_text_equal(mount->mount_path, wanted->mount_path) &&
            cc_text_equal(mount->sub_path, wanted->sub_path))
            return true;
    }
    return false;
}

int vk_mounts_check_clone(struct vk_op *op, const struct vk_snapshot_record *record, struct cc_err *err) {
    struct cc_mounts wanted, saved;

    if (read_annotation(op, CC_KEY_MOUNTS, &wanted, err) != 0 ||
        vk_mounts_decode(record ? record->mounts : NULL, &op->arena, &saved, err) != 0)
        return err->code;
    for (const struct cc_mount *mount = wanted.items; mount < wanted.items + wanted.count; mount++) {
        if (!has_mount(&saved, mount))
            return cc_err_set(err, CC_UNSUPPORTED,
                              "a clone has the mounts of its snapshot, which does not mount %.100s at %.100s; remove "
                              "that mount, or use mode=run",
                              mount->image, mount->mount_path);
    }
    return 0;
}

/* Returns the data image that one of the first `count` mounts has for that reference, or NULL. */
static const char *data_of(const struct cc_mount *mounts, size_t count, const char *image) {
    for (size_t i = 0; i < count; i++) {
        if (cc_text_equal(mounts[i].image, image))
            return mounts[i].prepared;
    }
    return NULL;
}

CC_YIELDS static int prepare(struct vk_op *op, struct vk_image_wait *wait, struct cc_mount *mount, struct cc_err *err) {
    const struct vk_image_preparer *preparer = vk_snapshots_preparer(op->provider->options.snapshots);

    if (vk_source_check_image(op, mount->image, err) != 0)
        return err->code;
    if (wait)
        vk_image_wait_next(wait, mount->image);
    return preparer->resolve_data(preparer->ctx, op->entry->namespace, mount->image, op->spec.force_pull, &op->arena,
                                  &mount->prepared, err);
}

/* Sets each mount's data image. What the annotation says about those is ignored, since a name is no proof of a right.
 * kept: the mounts that the guest has had so far, whose references are not resolved again. wait: NULL outside the
 * worker. */
CC_YIELDS static int prepare_all(struct vk_op *op, struct vk_image_wait *wait, const char *root,
                                 const struct cc_mounts *kept, struct cc_mounts *mounts, struct cc_err *err) {
    if (mounts->count > 0 && !vk_image_is_plain(root))
        return cc_err_set(err, CC_UNSUPPORTED,
                          "an image with its own kernel cannot have mounts; use an image without a kernel");
    for (size_t i = 0; i < mounts->count; i++) {
        struct cc_mount *mount = &mounts->items[i];
        const char *known = data_of(kept->items, kept->count, mount->image);

        mount->prepared = known ? known : data_of(mounts->items, i, mount->image);
        if (!mount->prepared && prepare(op, wait, mount, err) != 0)
            return cc_err_wrap(err, "mount image %.100s at %.60s", mount->image, mount->mount_path);
    }
    return 0;
}

int vk_mounts_for_run(struct vk_image_wait *wait, const char *root, const char **ret, struct cc_err *err) {
    struct cc_mounts mounts;

    if (read_annotation(wait->op, CC_KEY_MOUNTS, &mounts, err) != 0 ||
        prepare_all(wait->op, wait, root, &(struct cc_mounts){0}, &mounts, err) != 0)
        return err->code;
    *ret = cc_mounts_encode(&mounts, &wait->op->arena);
    return 0;
}

CC_YIELDS static int apply_edit(struct vk_image_wait *wait, const struct vk_snapshot_record *record, const char **ret,
                                struct cc_err *err) {
    struct vk_op *op = wait->op;
    struct cc_mounts mounts, kept;

    if (read_annotation(op, CC_KEY_BOOT_MOUNTS, &mounts, err) != 0 ||
        vk_mounts_require(&op->provider->options.runtime, err) != 0 ||
        vk_mounts_decode(record->mounts, &op->arena, &kept, err) != 0 ||
        prepare_all(op, wait, record->image, &kept, &mounts, err) != 0)
        return err->code;
    *ret = cc_text_or(cc_mounts_encode(&mounts, &op->arena), "[]");
    return 0;
}

int vk_mounts_prepare_edit(struct vk_op *op, const struct vk_vm *vm, const char *list, struct cc_err *err) {
    struct cc_mounts mounts, kept;

    if (cc_mounts_parse(list, &op->arena, &mounts, err) != 0 ||
        vk_mounts_require(&op->provider->options.runtime, err) != 0 ||
        vk_mounts_decode(vm->mounts, &op->arena, &kept, err) != 0)
        return err->code;
    return prepare_all(op, NULL, vm->image, &kept, &mounts, err);
}

/* The guest is stopped meanwhile, so it resumes at once after a failure that a retry would repeat. */
static bool is_final(int rc) {
    return rc == CC_DENIED || rc == CC_INVALID || rc == CC_UNSUPPORTED || rc == CC_LIMIT;
}

static void wait_for(void *wait, const char *image) {
    vk_image_wait_next(wait, image);
}

int vk_mounts_for_clone(struct vk_image_wait *wait, const struct vk_snapshot_record *record, bool boots,
                        const char **ret, struct cc_err *err) {
    struct vk_op *op = wait->op;
    int rc = vk_snapshots_fetch_mounts(op->provider->options.snapshots, op->entry->namespace, record->mounts, wait_for,
                                       wait, &op->arena, err);

    *ret = "";
    if (rc != 0 || !boots || !*cc_pod_annotation(op->pod, CC_KEY_BOOT_MOUNTS))
        return rc;
    rc = apply_edit(wait, record, ret, err);
    return is_final(rc) ? vk_op_fail_for(op, CC_POD_REASON_NOT_BOOTED, rc) : rc;
}
