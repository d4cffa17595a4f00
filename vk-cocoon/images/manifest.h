/* The manifest or index of an untrusted container image. Pure. */
#ifndef VK_IMAGES_MANIFEST_H
#define VK_IMAGES_MANIFEST_H

#include "oci/manifest.h"

struct vk_image_blob {
    const char *digest;
    int64_t bytes;
};
struct vk_image_manifest {
    const char *child; /* of an index: the digest of its entry for linux/amd64; the other fields are then empty */
    struct vk_image_blob *blobs; /* the config, then the layers from the lowest */
    size_t blob_count;
    int64_t bytes; /* of all blobs */
};
/* In the arena. UNSUPPORTED: neither a container image nor an index. INVALID: malformed, or for other platforms only.
 * LIMIT: beyond oci/image_merge.h. Messages quote nothing of the input, which may be the response of any server. */
CC_MUST_USE int vk_image_manifest_parse(const char *bytes, size_t count, struct cc_arena *arena,
                                        struct vk_image_manifest *ret, struct cc_err *err);

#endif
