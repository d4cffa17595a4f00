#include "provider/ops/push_image.h"

#include "base/text.h"
#include "meta/runtime.h"
#include "provider/host/vms.h"
#include "runtime/image_name.h"
#include "snapshots/disks.h"

int vk_push_confirm_image(struct vk_op *op, const char *snapshot, struct cc_strmap *annotations, struct cc_err *err) {
    const struct vk_image_preparer *preparer = vk_snapshots_preparer(op->provider->options.snapshots);
    struct vk_snapshot_record *record cc_cleanup(vk_snapshot_record_free_p) = NULL;
    const char *name = op->entry->vm ? cc_arena_strdup(&op->arena, op->entry->vm->image) : "";
    struct vk_prepared image;

    if (cc_text_is_empty(name) && vk_snapshot_inspect(op->provider, snapshot, &record, err) != 0)
        return err->code;
    if (record)
        name = record->image;
    if (vk_snapshots_record_disks(op->provider->options.snapshots, snapshot, name, annotations, &op->arena, err) != 0)
        return err->code;
    if (!vk_prepared_parse(name, &image)) {
        if (preparer)
            preparer->keep(preparer->ctx, name);
        return 0;
    }
    cc_strmap_set(annotations, &op->arena, CC_ANNOTATION_PREPARED_IMAGE,
                  cc_arena_printf(&op->arena, VK_PREPARED_REPOSITORY ":%s", vk_prepared_tag(&image, &op->arena)));
    const char *source = cc_text_equal_fold(op->spec.mode, "run") ? op->spec.image : "";

    return !preparer ? 0 : preparer->confirm(preparer->ctx, op->entry->namespace, name, source, err);
}
