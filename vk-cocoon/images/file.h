/* Unnamed temporary files for images, so a crash leaves nothing. Writes stop before the disk of the guests is full. */
#ifndef VK_IMAGES_FILE_H
#define VK_IMAGES_FILE_H

#include "oci/spool.h"

#define VK_IMAGE_CHUNK_BYTES ((size_t)1 << 20)

struct vk_image_disk {
    const char *directory;
    int64_t reserve_bytes, guest_bytes; /* both stay free; images/space.h sets the second */
};
/* LIMIT if so many more bytes would use the reserve. Small and local: blocks. */
CC_MUST_USE int vk_image_disk_check(const struct vk_image_disk *disk, int64_t bytes, struct cc_err *err);

/* Zeroed storage is closed. */
struct vk_image_file {
    const struct vk_image_disk *disk;
    struct cc_spool *spool;
};
/* disk is borrowed. is_hashed: cc_spool_seal gives the digest. Close it also after a failure. */
CC_MUST_USE int vk_image_file_open(struct vk_image_file *file, const struct vk_image_disk *disk, bool is_hashed,
                                   struct cc_err *err);
CC_YIELDS void vk_image_file_close(struct vk_image_file *file);
/* Appends. Its errors are IO, and LIMIT for the reserve or beyond CC_MERGE_BYTES_MAX. */
struct cc_writer vk_image_file_sink(struct vk_image_file *file);
/* Reads exactly count bytes of a file whose writes have ended. ctx: the file. IO. */
CC_YIELDS int vk_image_file_read(void *ctx, int64_t offset, void *bytes, size_t count, struct cc_err *err);
/* Writes the whole file to the sink, decompressed if is_zstd. */
CC_YIELDS CC_MUST_USE int vk_image_file_copy(const struct vk_image_file *file, bool is_zstd,
                                             const struct cc_writer *sink, struct cc_err *err);

#endif
