/* The name that a prepared plain image has on a host. A VM's record and every snapshot and clone of it repeat the name
 * of its image, so that name is what tells a guest with cocoon-guest from one with cocoon-agent. Pure. */
#ifndef VK_RUNTIME_IMAGE_NAME_H
#define VK_RUNTIME_IMAGE_NAME_H

#include <stdbool.h>

#include "base/arena.h"
#include "base/codec.h"

/* Snapshots store it. `.invalid` never resolves, so a CLI that tries to pull the name gets no stranger's image. */
#define VK_PLAIN_IMAGE_PREFIX "prepared.invalid/plain"

/* name may be NULL. */
bool vk_image_is_plain(const char *name);

/* In the snapshot registry. It has one component, because Docker Hub allows no more. */
#define VK_PREPARED_REPOSITORY "prepared-images"

struct vk_prepared {
    bool is_plain;                /* else it has its own kernel, and was only merged */
    char digest[CC_DIGEST_BYTES]; /* of the compressed tar, or of the disk */
    bool is_disk;                 /* it is no tar, but the disk that cocoon-qemu has built from a plain image */
    const char *built_from;       /* the name of that image, borrowed; NULL = unknown */
    bool is_data;                 /* it is no tar, but a disk with only the files of an image that guests mount */
};
/* A data image has a name with this prefix while it is imported from its tar, before the digest of its disk is known.
 */
#define VK_UNNAMED_DATA_PREFIX "prepared.invalid/data"

/* False for the name of any other image, and for NULL. ret may be NULL. */
bool vk_prepared_parse(const char *name, struct vk_prepared *ret);
/* Its name on a host, and its tag in VK_PREPARED_REPOSITORY; in the arena. */
const char *vk_prepared_name(const struct vk_prepared *image, struct cc_arena *arena);
const char *vk_prepared_tag(const struct vk_prepared *image, struct cc_arena *arena);
/* Whether the name of an image, snapshot or VM could address a prepared image, under any name of the registry. */
bool vk_image_is_reserved(const char *name);

#endif
