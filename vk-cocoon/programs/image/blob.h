/* Decompresses a layer. The filters of libarchive are not used: they skip the checksum of gzip, nest, and may run
 * other programs. */
#ifndef CI_BLOB_H
#define CI_BLOB_H

#include <stddef.h>
#include <stdint.h>

#include "base/error.h"

/* A part of a regular file. */
struct ci_extent {
    int fd;
    int64_t offset, bytes;
};
/* Reads exactly the first `count` bytes and removes them from the extent. IO. */
CC_MUST_USE int ci_extent_take(struct ci_extent *extent, void *into, size_t count, struct cc_err *err);

struct ci_blob;
/* Borrows the descriptor. */
struct ci_blob *ci_blob_new(struct ci_extent extent);
void ci_blob_free(struct ci_blob *blob);
/* The next bytes, valid until the next call; *ret_count is 0 at the end. PROTOCOL when damaged, IO. */
CC_MUST_USE int ci_blob_read(struct ci_blob *blob, const void **ret, size_t *ret_count, struct cc_err *err);

#endif
