/* How far the work on each image has come, in words for the users who wait for it. Nothing here yields. */
#ifndef VK_IMAGES_PROGRESS_H
#define VK_IMAGES_PROGRESS_H

#include <stdint.h>

#include "base/arena.h"

/* In the order of the work. */
enum vk_image_stage {
    VK_IMAGE_REUSING, /* it waits for the task of another name */
    VK_IMAGE_QUEUED,
    VK_IMAGE_PULLING, /* by the runtime, which reports no size */
    VK_IMAGE_DOWNLOADING,
    VK_IMAGE_MERGING,
    VK_IMAGE_UPLOADING,
    VK_IMAGE_IMPORTING,
};

/* Lives on the stack of the fiber that does the work. All pointers are borrowed until vk_image_task_end. */
struct vk_image_task {
    const char *image;
    const char *prepared; /* VK_IMAGE_REUSING: that other name */
    enum vk_image_stage stage;
    const int64_t *bytes; /* VK_IMAGE_DOWNLOADING: so far. Borrowed only until the stage changes */
    int64_t total_bytes;  /* 0 = unknown */
    struct vk_image_task **list, *prev, *next;
};
void vk_image_task_begin(struct vk_image_task **list, struct vk_image_task *task);
void vk_image_task_end(struct vk_image_task *task);

/* "downloading, 120 of 350 MiB", of the task for that image that is furthest. In the arena; NULL = there is none. */
const char *vk_image_progress(const struct vk_image_task *list, const char *image, struct cc_arena *arena);

#endif
