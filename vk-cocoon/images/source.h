/* The container image that a user has named: resolving it, and downloading its blobs. */
#ifndef VK_IMAGES_SOURCE_H
#define VK_IMAGES_SOURCE_H

#include "images/file.h"
#include "images/manifest.h"
#include "images/registries.h"

struct vk_image_sources {
    const struct cc_registry *own; /* the snapshot registry; NULL = none */
    struct cc_registry_base own_base;
    struct vk_registries others;
};

/* Zeroed storage is closed. Its address must not change while it is open. */
struct vk_image_source {
    struct cc_arena arena;
    const struct vk_image_sources *sources;
    struct vk_image_ref ref;
    struct cc_registry registry;
    const char *repository; /* in that registry */
    void *handle;           /* NULL for the snapshot registry */
    bool is_artifact;       /* the snapshot registry has a cloud image or the like under the name; no manifest then */
    const char *pull_name;  /* for `cocoon image pull` */
    const char *pinned;     /* the full name with the digest */
    char target[CC_DIGEST_BYTES]; /* of what the name refers to, which may be an index */
    char digest[CC_DIGEST_BYTES];
    struct vk_image_manifest manifest;
};
/* A name without a host is looked up in the snapshot registry, then at Docker Hub. UNSUPPORTED, with the cause: this
 * process cannot read it, but the runtime may. DENIED: its address is not allowed. INVALID and LIMIT as in
 * images/manifest.h. Close it in any case. */
CC_YIELDS CC_MUST_USE int vk_image_source_open(struct vk_image_source *source, const struct vk_image_sources *sources,
                                               const char *name, struct cc_err *err);
CC_YIELDS void vk_image_source_close(struct vk_image_source *source);
/* The target that the name has now, by HEAD, which Docker Hub does not count as a pull. ret is "" if the registry sends
 * no digest. own_only: no other registry than the snapshot registry is asked. NOT_FOUND, and a registry's errors. */
CC_YIELDS CC_MUST_USE int vk_image_source_peek(const struct vk_image_sources *sources, const struct vk_image_ref *ref,
                                               bool own_only, char ret[CC_DIGEST_BYTES], struct cc_err *err);
/* Writes all blobs into the file without gaps, and verifies their digests. UNSUPPORTED as above. *bytes grows as they
 * arrive. */
CC_YIELDS CC_MUST_USE int vk_image_source_download(const struct vk_image_source *source,
                                                   const struct vk_image_file *into, int64_t *bytes,
                                                   struct cc_err *err);

#endif
