/* The port to the registries that users name, and its adapter over HTTP. */
#ifndef VK_IMAGES_REGISTRIES_H
#define VK_IMAGES_REGISTRIES_H

#include "images/reference.h"
#include "oci/registry.h"

struct vk_registries {
    /* A client for reading that one image, without network traffic yet. ref is borrowed until close. */
    CC_NO_YIELD int (*open)(void *ctx, const struct vk_image_ref *ref, struct cc_registry *ret, void **ret_handle,
                            struct cc_err *err);
    CC_YIELDS void (*close)(void *handle);
    void *ctx;
};

struct vk_http_registries {
    const char *own_host; /* of the snapshot registry; NULL = none */
    struct vk_registry_list allowed;
    const char *user_agent;
    const char *(*getenv)(void *ctx, const char *name); /* NULL = getenv(3) */
    void *getenv_ctx;
};
/* Its clients are restricted as in oci/untrusted_registry.h. The snapshot registry's login and cloud identities are
 * used only for images that `allowed` covers. settings is borrowed. */
struct vk_registries vk_http_registries_port(struct vk_http_registries *settings);

#endif
