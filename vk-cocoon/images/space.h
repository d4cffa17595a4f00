/* Keeps images from filling a host's disk: a pull leaves the space that its guests need to hibernate, and images that
 * this agent has brought are removed when nothing needs them.
 *
 * A pull leaves 1 GiB free on the host, plus the memory of its running guests up to half of the disk. A preparation
 * needs twice the compressed size in `VK_STAGING_DIR`, and stops when less than 1 GiB is left there or in
 * `COCOON_ROOT_DIR`. */
#ifndef VK_IMAGES_SPACE_H
#define VK_IMAGES_SPACE_H

#include "images/cache.h"
#include "images/images.h"

/* An unused image stays so long; the second applies while less than a tenth of the disk is free beyond the reserve. */
#define VK_IMAGE_UNUSED_MS (INT64_C(24) * 60 * 60 * 1000)
#define VK_IMAGE_UNUSED_WHEN_SHORT_MS 60000

struct vk_image_space {
    struct vk_images_options *options; /* borrowed, like the cache */
    struct vk_image_cache *cache;
    json_t *unused_since; /* by name, in monotonic ns */
    json_t *held;         /* its keys are the names that vk_image_space_hold has got */
    bool has_garbage;     /* the runtime may have files of a removed image, or of a pull that was stopped */
};
void vk_image_space_init(struct vk_image_space *space, struct vk_images_options *options, struct vk_image_cache *cache);
void vk_image_space_done(struct vk_image_space *space);

/* Before an image is written: reserves the memory of the running VMs, up to half of the disk. Errors: the runtime's. */
CC_YIELDS CC_MUST_USE int vk_image_space_reserve(struct vk_image_space *space, struct cc_err *err);
/* A guest is about to use an image that this agent has brought. */
CC_YIELDS void vk_image_space_note(struct vk_image_space *space, const char *name);
/* Notes an image, and keeps the collection from removing it until its release. is_removed: the caller has removed it.
 */
CC_YIELDS void vk_image_space_hold(struct vk_image_space *space, const char *name);
void vk_image_space_release(struct vk_image_space *space, const char *name, bool is_removed);
/* As `pull` and `keep` of struct vk_image_preparer. */
CC_YIELDS CC_MUST_USE int vk_image_space_pull(struct vk_image_space *space, const struct vk_image_pull *pull,
                                              struct cc_err *err);
CC_YIELDS void vk_image_space_keep(struct vk_image_space *space, const char *name);
/* One pass. After an error nothing more is removed. */
CC_YIELDS CC_MUST_USE int vk_image_space_collect(struct vk_image_space *space, struct cc_err *err);

#endif
