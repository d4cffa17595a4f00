#include "provider/ops/push_image.h"

#include "base/text.h"
#include "meta/platform.h"
#include "meta/runtime.h"
#include "provider/host/vms.h"
#include "runtime/image_name.h"
#include "runtime/resumable.h"
#include "snapshots/disks.h"
#include "snapshots/loaded.h"
#include "snapshots/mounts.h"

CC_YIELDS static int confirm_images(struct vk_provider *provider, const struct vk_pushed_image *of,
                                    struct cc_strmap *annotations, struct cc_arena *arena, struct cc_err *err) {
    const struct vk_image_preparer *preparer = vk_snapshots_preparer(provider->options.snapshots);
    struct vk_snapshot_record *record cc_cleanup(vk_snapshot_record_free_p) = NULL;
    const char *name = cc_arena_strdup(arena, of->name);
    struct vk_prepared image;

    if ((cc_text_is_empty(name) || !cc_text_is_empty(of->mounts)) &&
        vk_snapshot_inspect(provider, of->snapshot, &record, err) != 0)
        return err->code;
    if (record)
        name = record->image;
    if (record && vk_snapshots_record_mounts(provider->options.snapshots, record->mounts, annotations, arena, err) != 0)
        return err->code;
    if (vk_snapshots_record_disks(provider->options.snapshots, of->snapshot, name, annotations, arena, err) != 0)
        return err->code;
    vk_platform_annotate(&provider->options.runtime, of->snapshot, annotations, arena);
    if (!vk_prepared_parse(name, &image)) {
        if (preparer)
            preparer->keep(preparer->ctx, name);
        return 0;
    }
    cc_strmap_set(annotations, arena, CC_ANNOTATION_PREPARED_IMAGE,
                  cc_arena_printf(arena, VK_PREPARED_REPOSITORY ":%s", vk_prepared_tag(&image, arena)));
    if (vk_snapshots_record_loaded(provider->options.snapshots, of->namespace, name, of->pod_image,
                                   record ? record->mounts : NULL, annotations, arena, err) != 0)
        return err->code;
    return !preparer ? 0 : preparer->confirm(preparer->ctx, of->namespace, name, of->source, err);
}

int vk_pushed_image_confirm(struct vk_provider *provider, const struct vk_pushed_image *of,
                            struct cc_strmap *annotations, struct cc_arena *arena, struct cc_err *err) {
    const struct vk_image_preparer *preparer = vk_snapshots_preparer(provider->options.snapshots);
    bool has_split_image = false;
    int rc = confirm_images(provider, of, annotations, arena, err);

    /* The annotations name the snapshot's image, its disk and its mounts. */
    for (size_t i = 0; rc == 0 && preparer && preparer->is_split && i < annotations->count; i++)
        has_split_image |= preparer->is_split(preparer->ctx, annotations->items[i].value);
    if (has_split_image)
        cc_strmap_set(
            annotations, arena, CC_ANNOTATION_PLATFORM,
            cc_platform_union(cc_strmap_text(annotations, CC_ANNOTATION_PLATFORM), CC_TRAIT_SPLIT_IMAGES, arena));
    return rc;
}

int vk_push_confirm_image(struct vk_op *op, const char *snapshot, struct cc_strmap *annotations, struct cc_err *err) {
    const struct vk_pushed_image image = {op->entry->namespace,
                                          snapshot,
                                          op->entry->vm ? op->entry->vm->image : "",
                                          cc_text_equal_fold(op->spec.mode, "run") ? op->spec.image : "",
                                          op->entry->vm ? op->entry->vm->mounts : "",
                                          op->spec.image};

    return vk_pushed_image_confirm(op->provider, &image, annotations, &op->arena, err);
}
