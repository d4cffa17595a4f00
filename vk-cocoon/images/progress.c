#include "images/progress.h"

#include <inttypes.h>
#include <utlist.h>

#include "base/text.h"

#define MIB (INT64_C(1) << 20)

void vk_image_task_begin(struct vk_image_task **list, struct vk_image_task *task) {
    task->list = list;
    DL_APPEND(*list, task);
}

void vk_image_task_end(struct vk_image_task *task) {
    DL_DELETE(*task->list, task);
}

static const struct vk_image_task *furthest(const struct vk_image_task *list, const char *image) {
    const struct vk_image_task *best = NULL;

    for (const struct vk_image_task *task = list; task; task = task->next)
        if (cc_text_equal(task->image, image) && (!best || task->stage > best->stage))
            best = task;
    return best;
}

const char *vk_image_progress(const struct vk_image_task *list, const char *image, struct cc_arena *arena) {
    static const char *const texts[] = {[VK_IMAGE_QUEUED] = "waiting behind other images",
                                        [VK_IMAGE_PULLING] = "pulling",
                                        [VK_IMAGE_MERGING] = "merging its layers",
                                        [VK_IMAGE_UPLOADING] = "uploading to the registry",
                                        [VK_IMAGE_IMPORTING] = "importing"};
    const struct vk_image_task *task = furthest(list, image);

    if (task && task->stage == VK_IMAGE_REUSING)
        task = furthest(list, task->prepared);
    if (!task || task->stage != VK_IMAGE_DOWNLOADING)
        return task ? texts[task->stage] : NULL;
    if (task->total_bytes == 0)
        return cc_arena_printf(arena, "downloading, %" PRId64 " MiB so far", *task->bytes / MIB);
    return cc_arena_printf(arena, "downloading, %" PRId64 " of %" PRId64 " MiB", *task->bytes / MIB,
                           (task->total_bytes + MIB - 1) / MIB);
}
