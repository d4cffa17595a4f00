/* The folders of loaded images that a namespace owns now (oci/image_owners.h). */
#ifndef VK_IMAGES_TENANT_H
#define VK_IMAGES_TENANT_H

#include "images/cache.h"
#include "images/source.h"

#define VK_IMAGE_TENANT_READ_MS 10000 /* for the Namespace */

struct vk_image_tenant {
    const char *namespace;
    struct cc_strlist folders; /* at least one */
    /* Its code is not 0 if the registry has refused to say who owns the folder of that name. That folder is then
     * listed, so that its images hide those of others, but they must not be used. */
    struct cc_err doubt;
};

/* Asks the API server, since a pod's annotations are no proof, and the snapshot registry. Without sources->kube, the
 * namespace has the folder of its name. *ret: in the arena, or borrowed from the arguments.
 * Errors: UNAVAILABLE, also if the namespace is gone, and CANCELED. */
CC_YIELDS CC_MUST_USE int vk_image_tenant_read(const struct vk_image_sources *sources, struct vk_image_cache *cache,
                                               const char *namespace, struct cc_arena *arena,
                                               struct vk_image_tenant *ret, struct cc_err *err);

#endif
