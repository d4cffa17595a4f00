#include "snapshots/loaded.h"

#include "runtime/mounts.h"

int vk_snapshots_record_loaded(struct vk_snapshots *snapshots, const char *namespace, const char *prepared,
                               const char *image, const char *mounts, struct cc_strmap *annotations,
                               struct cc_arena *arena, struct cc_err *err) {
    const struct vk_image_preparer *preparer = vk_snapshots_preparer(snapshots);
    struct cc_mounts list;

    if (!preparer || !preparer->loaded_mark)
        return 0;
    if (vk_mounts_decode(mounts, arena, &list, err) != 0)
        return err->code;
    const char *marks = preparer->loaded_mark(preparer->ctx, namespace, prepared, image, arena);

    for (const struct cc_mount *mount = list.items; mount < list.items + list.count; mount++) {
        const char *mark = preparer->loaded_mark(preparer->ctx, namespace, mount->prepared, mount->image, arena);

        if (mark)
            marks = marks ? cc_arena_printf(arena, "%s %s", marks, mark) : mark;
    }
    if (marks)
        cc_strmap_set(annotations, arena, VK_ANNOTATION_LOADED_IMAGES, marks);
    return 0;
}

void vk_snapshots_note_loaded(struct vk_snapshots *snapshots, const char *namespace,
                              const struct cc_strmap *annotations) {
    const char *marks = cc_strmap_get(annotations, VK_ANNOTATION_LOADED_IMAGES);
    const struct vk_image_preparer *preparer = marks ? vk_snapshots_preparer(snapshots) : NULL;

    if (preparer && preparer->note_loaded)
        preparer->note_loaded(preparer->ctx, namespace, marks);
}
