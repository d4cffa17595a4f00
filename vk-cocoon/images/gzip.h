/* Nodes up to 0.8.0 pass a merged image to the runtime's import as it is stored, and that reads no zstd. Later nodes
 * read both, so merged images can stay in zstd once no upgrade starts from 0.8.0. */
#ifndef VK_IMAGES_GZIP_H
#define VK_IMAGES_GZIP_H

#include "images/file.h"

/* Replaces a file of zstd with a hashed, unsealed one of gzip. After an error the file is unchanged. */
CC_YIELDS CC_MUST_USE int vk_image_file_to_gzip(struct vk_image_file *file, struct cc_err *err);
/* Writes the content of such a file, whose digest has been verified, to the sink. */
CC_YIELDS CC_MUST_USE int vk_image_file_gunzip(const struct vk_image_file *file, const struct cc_writer *sink,
                                               struct cc_err *err);

#endif
