/* The container image that a user has named: resolving it, and downloading its blobs. */
#ifndef VK_IMAGES_SOURCE_H
#define VK_IMAGES_SOURCE_H

#include "images/file.h"
#include "images/manifest.h"
#include "images/registries.h"
#include "kube/client.h"

struct vk_image_sources {
    const struct cc_registry *own; /* the snapshot registry; NULL = none */
    struct cc_registry_base own_base;
    struct vk_registries others;
    struct cc_image_grants grants;
    const struct cc_kube *kube; /* tells the namespaces of one name apart; NULL = no cluster */
};

/* Zeroed storage is closed. Its address must not change while it is open. */
struct vk_image_source {
    struct cc_arena arena;
    const struct vk_image_sources *sources;
    const struct vk_image_access *access;
    struct cc_image_ref ref;
    struct cc_registry registry;
    const char *repository; /* in that registry */
    void *handle;           /* NULL for the snapshot registry */
    bool is_artifact;       /* the snapshot registry has a cloud image or the like under the name; no manifest then */
    const char *pull_name;  /* for vk_snapshots_ensure_run_image */
    const char *pinned;     /* the full name with the digest */
    char target[CC_DIGEST_BYTES]; /* of what the name refers to, which may be an index */
    char digest[CC_DIGEST_BYTES];
    struct vk_image_manifest manifest;
};
/* access is borrowed. UNSUPPORTED, with the cause: this process cannot read it, but the runtime may. DENIED, with the
 * remedy: its address is not allowed, or it needs a login that the namespace was not given. INVALID and LIMIT as in
 * images/manifest.h. Close it in any case. */
CC_YIELDS CC_MUST_USE int vk_image_source_open(struct vk_image_source *source, const struct vk_image_sources *sources,
                                               const struct vk_image_access *access, struct cc_err *err);
CC_YIELDS void vk_image_source_close(struct vk_image_source *source);
/* The target that the name has now, by HEAD, which Docker Hub does not count as a pull. ret is "" if the registry sends
 * no digest. NOT_FOUND, and a registry's errors. */
CC_YIELDS CC_MUST_USE int vk_image_source_peek(const struct vk_image_sources *sources,
                                               const struct vk_image_access *access, char ret[CC_DIGEST_BYTES],
                                               struct cc_err *err);
/* Writes all blobs into the file without gaps, and verifies their digests. UNSUPPORTED as above. *bytes grows as they
 * arrive. */
CC_YIELDS CC_MUST_USE int vk_image_source_download(const struct vk_image_source *source,
                                                   const struct vk_image_file *into, int64_t *bytes,
                                                   struct cc_err *err);

#endif
