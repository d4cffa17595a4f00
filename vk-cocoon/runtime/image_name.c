#include "runtime/image_name.h"

#include <stdio.h>
#include <string.h>

#include "base/text.h"

#define ALGORITHM "sha256:"
#define DISK_PREFIX VK_PREPARED_REPOSITORY ":disk-"
#define DATA_PREFIX VK_PREPARED_REPOSITORY ":data-"

/* The name of a merged image is its place in the registry, where nodes of earlier releases find it too. */
static const char *prefix_of(const struct vk_prepared *image) {
    if (image->is_disk || image->is_data)
        return image->is_data ? DATA_PREFIX : DISK_PREFIX;
    return image->is_plain ? VK_PLAIN_IMAGE_PREFIX ":" : VK_PREPARED_REPOSITORY ":merged-";
}

bool vk_image_is_plain(const char *name) {
    return name && cc_text_starts_with(name, VK_PLAIN_IMAGE_PREFIX);
}

bool vk_prepared_parse(const char *name, struct vk_prepared *ret) {
    struct vk_prepared image = {.is_plain = vk_image_is_plain(name),
                                .is_disk = name && cc_text_starts_with(name, DISK_PREFIX),
                                .is_data = name && cc_text_starts_with(name, DATA_PREFIX)};
    const char *prefix = prefix_of(&image);

    if (!name || !cc_text_starts_with(name, prefix))
        return false;
    int length = snprintf(image.digest, sizeof image.digest, ALGORITHM "%s", name + strlen(prefix));
    if (length != CC_DIGEST_BYTES - 1 || !cc_digest_is_valid(image.digest))
        return false;
    if (ret)
        *ret = image;
    return true;
}

const char *vk_prepared_name(const struct vk_prepared *image, struct cc_arena *arena) {
    return cc_arena_printf(arena, "%s%s", prefix_of(image), image->digest + strlen(ALGORITHM));
}

const char *vk_prepared_tag(const struct vk_prepared *image, struct cc_arena *arena) {
    const char *kind = image->is_plain ? "plain-" : prefix_of(image) + strlen(VK_PREPARED_REPOSITORY ":");

    return cc_arena_printf(arena, "%s%s", kind, image->digest + strlen(ALGORITHM));
}

bool vk_image_is_reserved(const char *name) {
    if (!name || cc_text_starts_with(name, "http://") || cc_text_starts_with(name, "https://"))
        return false;
    const char *slash = strrchr(name, '/'), *last = slash ? slash + 1 : name;

    return vk_image_is_plain(name) || cc_text_starts_with(name, VK_UNNAMED_DATA_PREFIX) ||
           (cc_text_starts_with(last, VK_PREPARED_REPOSITORY) && strcspn(last, ":@") == strlen(VK_PREPARED_REPOSITORY));
}
