/* The port that merges layers, and its adapter, which runs cocoon-image (oci/image_merge.h). */
#ifndef VK_IMAGES_MERGER_H
#define VK_IMAGES_MERGER_H

#include "aio/io.h"
#include "images/manifest.h"
#include "oci/image_merge.h"
#include "runtime/host_namespaces.h"

struct vk_merger {
    /* fd has the manifest's blobs without gaps. The sink receives a tar in zstd, unless *ret is UNCHANGED.
     * INVALID: the image is rejected, and no retry helps. */
    CC_YIELDS int (*merge)(void *ctx, int fd, const struct vk_image_manifest *manifest, const struct cc_writer *sink,
                           enum cc_merge_exit *ret, struct cc_err *err);
    void *ctx;
    char boot_digest[CC_DIGEST_BYTES];
    /* The same for an image that guests mount. The tar has only the image's files, and *ret is PLAIN. */
    CC_YIELDS int (*merge_data)(void *ctx, int fd, const struct vk_image_manifest *manifest,
                                const struct cc_writer *sink, enum cc_merge_exit *ret, struct cc_err *err);
};

/* boot_layer: its path; "" = in share/cocoon of this program's installation. The port's state is in the arena.
 * host: borrowed; NULL unless this process is in a container, whose cgroup and memory limit a merge then leaves.
 * NOT_FOUND when the boot layer or cocoon-image is absent; DENIED, IO. *ret is unchanged after an error. */
CC_YIELDS CC_MUST_USE int vk_merger_open(const char *boot_layer, const struct vk_host_namespaces_options *host,
                                         struct cc_arena *arena, struct vk_merger *ret, struct cc_err *err);

#endif
