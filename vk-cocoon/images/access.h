/* What a namespace means by an image's name, and whether it may read that. This comes before any cache. */
#ifndef VK_IMAGES_ACCESS_H
#define VK_IMAGES_ACCESS_H

#include "images/cache.h"
#include "images/source.h"

/* *ret: in the arena, or borrowed from the arguments. An image that the namespace was not given is read without a
 * login, so that its registry decides. Once a name has meant an image of the snapshot registry, it does not lead to
 * Docker Hub unless the pull is forced.
 * DENIED, with the value to set: the image lies in the snapshot registry. UNAVAILABLE: that registry has failed.
 * INVALID: the name is malformed; *ret is then the name as it is, not given and without a key. */
CC_YIELDS CC_MUST_USE int vk_image_admit(const struct vk_image_sources *sources, struct vk_image_cache *cache,
                                         const char *namespace, const char *image, bool force, struct cc_arena *arena,
                                         struct vk_image_access *ret, struct cc_err *err);

#endif
