/* The port to the registries that users name, and its adapter over HTTP. */
#ifndef VK_IMAGES_REGISTRIES_H
#define VK_IMAGES_REGISTRIES_H

#include "oci/image_grants.h"
#include "oci/registry.h"

/* A namespace's right to read an image; from images/access.h. */
struct vk_image_access {
    const char *name;      /* without a host, it means Docker Hub */
    const char *key;       /* in the cache, where no result that a login gave is found without one */
    const char *namespace; /* whose items of the list open addresses; NULL = those of all */
    const char *remedy;    /* how an administrator gives it to the namespace */
    bool is_given;         /* the host's logins may be used */
    bool is_official;      /* the runtime may read such a name as a digest, or as the local name of anybody's image */
    bool is_own;           /* it lies in the snapshot registry */
};

struct vk_registries {
    /* A client for reading that one image, without network traffic yet. ref and access are borrowed until close. */
    CC_NO_YIELD int (*open)(void *ctx, const struct cc_image_ref *ref, const struct vk_image_access *access,
                            struct cc_registry *ret, void **ret_handle, struct cc_err *err);
    CC_YIELDS void (*close)(void *handle);
    void *ctx;
};

struct vk_http_registries {
    const struct cc_registry_base *own; /* the snapshot registry; NULL = none */
    struct cc_image_grants allowed;
    const char *user_agent;
    const char *(*getenv)(void *ctx, const char *name); /* NULL = getenv(3) */
    void *getenv_ctx;
};
/* Its clients are restricted as in oci/untrusted_registry.h. settings is borrowed. */
struct vk_registries vk_http_registries_port(struct vk_http_registries *settings);

#endif
