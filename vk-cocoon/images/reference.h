/* Names of container images as Docker reads them, and the administrator's list of registries. Pure. */
#ifndef VK_IMAGES_REFERENCE_H
#define VK_IMAGES_REFERENCE_H

#include "oci/reference.h"
#include "runtime/image_name.h"

#define VK_IMAGE_NAME_BYTES_MAX 768

struct vk_image_ref {
    const char *host;       /* host[:port] in lower case; VK_DOCKER_HUB if the name has none */
    const char *repository; /* at that host */
    const char *reference;  /* the digest if there is one, else the tag */
    const char *relative;   /* the repository as written, if the name has no host; else NULL */
};
/* [HOST[:PORT]/]REPOSITORY[:TAG][@sha256:HEX], or INVALID. Strings are in the arena. */
CC_MUST_USE int vk_image_ref_parse(const char *name, struct cc_arena *arena, struct vk_image_ref *ret,
                                   struct cc_err *err);
/* The full name, in the arena. */
const char *vk_image_ref_format(const struct vk_image_ref *ref, struct cc_arena *arena);
/* Compares two host[:port], apart from case, the port 443 and the aliases of Docker Hub. */
bool vk_registry_host_equal(const char *a, const char *b);
/* The rest of the repository if it is at ("") or below the base, else NULL. Borrowed from ref. */
const char *vk_image_ref_below(const struct vk_image_ref *ref, const struct cc_registry_base *base);

struct vk_registry_list {
    struct cc_registry_base *items;
    size_t count;
};
/* VK_ALLOWED_IMAGE_REGISTRIES: host[:port][/path], separated by commas. INVALID names the item. In the arena. */
CC_MUST_USE int vk_registry_list_parse(const char *text, struct cc_arena *arena, struct vk_registry_list *ret,
                                       struct cc_err *err);
bool vk_registry_list_covers(const struct vk_registry_list *list, const struct vk_image_ref *ref);
/* Whether a request for that image may go to the host of a URL. An item with a path counts only for images below it. */
bool vk_registry_list_opens(const struct vk_registry_list *list, const struct vk_image_ref *ref, const char *host,
                            int port);

#endif
