/* Turns container images into images that the runtime boots, once for all hosts. */
#ifndef VK_IMAGES_IMAGES_H
#define VK_IMAGES_IMAGES_H

#include "images/merger.h"
#include "images/source.h"
#include "snapshots/images.h"
#include "snapshots/journal.h"

/* A user's registry can be as slow as it likes, so a download holds no slot for merges, and one namespace never gets
 * all slots of either kind. */
#define VK_PREPARATIONS_AT_ONCE 32
#define VK_PREPARATIONS_PER_NAMESPACE 8
#define VK_MERGES_AT_ONCE 4
#define VK_MERGES_PER_NAMESPACE 2
#define VK_IMAGE_FETCHES_AT_ONCE 2 /* from the snapshot registry; a resume never waits for a preparation's slot */
#define VK_IMAGE_WORK_MS (INT64_C(60) * 60 * 1000) /* for one preparation or fetch */
#define VK_IMAGE_TAG_CHECK_MS 5000                 /* after that, a guest boots from the earlier result for its tag */
#define VK_IMAGE_RESERVE_BYTES (INT64_C(1) << 30)

/* All that it points to is borrowed until vk_images_free. */
struct vk_images_options {
    struct vk_runtime runtime;
    struct vk_disk_port disks;
    struct vk_image_sources sources;
    struct vk_merger merger; /* zeroed: nothing is prepared and no source is contacted, but guests resume */
    struct vk_image_disk spool, runtime_disk;
    struct vk_journal journal;
};

struct vk_images;
struct vk_images *vk_images_new(struct cc_loop *loop, const struct vk_images_options *options);
/* Cancels the work in progress and waits for it. No call of the port may be in progress. NULL is fine. */
CC_YIELDS void vk_images_free(struct vk_images *images);
struct vk_image_preparer vk_images_port(struct vk_images *images);

#endif
