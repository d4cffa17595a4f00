#include "snapshots/mounts.h"

#include "runtime/mounts.h"
#include "snapshots/snapshots_internal.h"

int vk_snapshots_record_mounts(struct vk_snapshots *snapshots, const char *mounts, struct cc_strmap *annotations,
                               struct cc_arena *arena, struct cc_err *err) {
    const struct vk_image_preparer *preparer = &snapshots->preparer;
    struct cc_mounts list;

    if (vk_mounts_decode(mounts, arena, &list, err) != 0)
        return err->code;
    for (size_t i = 0; i < list.count; i++) {
        const struct cc_mount *mount = &list.items[i];

        if (preparer->confirm_data(preparer->ctx, mount->prepared, err) != 0)
            return cc_err_wrap(err, "mount %.80s", mount->mount_path);
        cc_strmap_set(annotations, arena, cc_arena_printf(arena, VK_ANNOTATION_PREPARED_DATA "%zu", i),
                      mount->prepared);
    }
    return 0;
}

int vk_snapshots_fetch_mounts(struct vk_snapshots *snapshots, const char *namespace, const char *mounts,
                              void (*on_image)(void *ctx, const char *name), void *ctx, struct cc_arena *arena,
                              struct cc_err *err) {
    const struct vk_image_preparer *preparer = &snapshots->preparer;
    struct cc_mounts list;

    if (vk_mounts_decode(mounts, arena, &list, err) != 0 ||
        (list.count > 0 && vk_mounts_require(&snapshots->runtime, err) != 0))
        return err->code;
    for (const struct cc_mount *mount = list.items; mount < list.items + list.count; mount++) {
        if (on_image)
            on_image(ctx, mount->prepared);
        int rc = preparer->fetch(preparer->ctx, namespace, mount->prepared, err);

        if (rc == CC_NOT_FOUND)
            rc = preparer->prepare_again(preparer->ctx, namespace, mount->prepared, mount->image, err);
        if (rc == 0)
            continue;
        /* Callers would take NOT_FOUND for the absence of the snapshot. */
        if (err->code == CC_NOT_FOUND)
            err->code = CC_UNAVAILABLE;
        return cc_err_wrap(err, "the snapshot is kept, and waits for the image of its mount %.80s", mount->mount_path);
    }
    return 0;
}
