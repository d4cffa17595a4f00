/* The two ways in which a prepared image reaches this host. Both keep the task's stage current. err must not be NULL.
 */
#ifndef VK_IMAGES_BUILD_H
#define VK_IMAGES_BUILD_H

#include "images/images.h"
#include "images/progress.h"
#include "images/space.h"
#include "images/store.h"
#include "snapshots/gate.h"

/* All is borrowed. */
struct vk_image_order {
    const struct vk_image_source *source;
    bool is_data;           /* guests mount the result, and do not boot it */
    struct vk_gate *merges; /* at which the merge waits */
    const char *namespace;
    struct vk_image_task *task;
};
/* Downloads, merges, stores and imports. *ret is the result (images/store.h), in the arena.
 * *ret_is_rejected: the error is the image's fault, and another attempt would repeat it. */
CC_YIELDS CC_MUST_USE int vk_image_build(struct vk_image_space *space, const struct vk_image_order *order,
                                         struct cc_arena *arena, const char **ret, bool *ret_is_rejected,
                                         struct cc_err *err);
/* Downloads from the snapshot registry, verifies and imports. Errors as of vk_image_store_get and the runtime. */
CC_YIELDS CC_MUST_USE int vk_image_fetch(const struct vk_images_options *options, const struct vk_prepared *image,
                                         struct vk_image_task *task, struct cc_err *err);

#endif
