/* Prepared images in the snapshot registry. Nothing here deletes. err must not be NULL. */
#ifndef VK_IMAGES_STORE_H
#define VK_IMAGES_STORE_H

#include "images/file.h"
#include "oci/registry.h"
#include "runtime/disks.h"
#include "runtime/image_name.h"

/* A result of preparation is the name of a prepared image, or this. */
#define VK_IMAGE_UNCHANGED "unchanged"

/* The tag that records the result for a source manifest and a boot layer; in the arena. A manifest proves no access
 * to its layers, so results are kept apart by `audience`: the repository that was read with a login, else "public". */
const char *vk_image_source_tag(const char *source_digest, const char *boot_digest, const char *audience,
                                struct cc_arena *arena);
/* Reads that result, into the arena. NOT_FOUND if the tag is absent or holds something else. */
CC_YIELDS CC_MUST_USE int vk_image_store_find(const struct cc_registry *registry, const char *source_tag,
                                              struct cc_arena *arena, const char **ret, struct cc_err *err);
/* Writes it. The tag only saves other hosts the work, so it may be overwritten or lost. */
CC_YIELDS CC_MUST_USE int vk_image_store_record(const struct cc_registry *registry, const char *source_tag,
                                                const char *result, struct cc_err *err);

/* Uploads the sealed file and tags it by its digest. It is split if the registry refuses it as one blob
 * (oci/split_blob.h). Returns 0 only once the tag and its blobs have been read back. */
CC_YIELDS CC_MUST_USE int vk_image_store_put(const struct cc_registry *registry, const struct vk_prepared *image,
                                             const struct vk_image_file *file, struct cc_err *err);
/* The same for a disk of this host. */
CC_YIELDS CC_MUST_USE int vk_image_store_put_disk(const struct cc_registry *registry, const struct vk_prepared *image,
                                                  const struct vk_disk_port *port, const struct vk_disk *disk,
                                                  struct cc_err *err);
/* 0 if the image is durable; the missing tag of one blob is written again. NOT_FOUND if the registry has lost the
 * image. ret_is_split may be NULL. */
CC_YIELDS CC_MUST_USE int vk_image_store_confirm(const struct cc_registry *registry, const struct vk_prepared *image,
                                                 bool *ret_is_split, struct cc_err *err);
/* Downloads it. NOT_FOUND; PROTOCOL if the content does not have the digest. */
CC_YIELDS CC_MUST_USE int vk_image_store_get(const struct cc_registry *registry, const struct vk_prepared *image,
                                             struct vk_image_file *into, struct cc_err *err);

#endif
