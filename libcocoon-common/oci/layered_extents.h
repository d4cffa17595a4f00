/* The list that says where a layered file (oci/layered_file.h) differs from its base. Blocks, and needs no fiber.
 *
 * Stored as little-endian 64-bit numbers: "CCLAYER1", the file's size, the base's size, the number of extents; then
 * offset, length and delta offset of each extent; then the SHA-256 of everything before it. */
#ifndef CC_OCI_LAYERED_EXTENTS_H
#define CC_OCI_LAYERED_EXTENTS_H

#include "oci/page_format.h"

#define CC_LAYERED_EXTENTS_MAX ((size_t)1 << 22)
#define CC_LAYERED_BYTES_MAX CC_PAGED_FILE_BYTES_MAX /* of the file, its base and its delta */
#define CC_LAYERED_ZERO INT64_C(-1)

/* In bytes. Offset and length are multiples of CC_PAGE_BYTES. */
struct cc_layered_extent {
    int64_t offset, length;
    int64_t delta_offset; /* where the delta has these bytes, or CC_LAYERED_ZERO */
};
/* To build one, set the two sizes and zero the rest. */
struct cc_layered_extents {
    int64_t file_bytes;
    int64_t base_bytes;              /* at most file_bytes; the file continues with zeros */
    struct cc_layered_extent *items; /* ascending and disjoint, within file_bytes */
    size_t count, capacity;
};

/* Appends an extent, and joins it with the last one if it continues that. PROTOCOL if it is empty, unaligned, out of
 * order or out of bounds. LIMIT beyond CC_LAYERED_EXTENTS_MAX: store a flat file instead. */
CC_MUST_USE int cc_layered_extents_add(struct cc_layered_extents *extents, struct cc_layered_extent extent,
                                       struct cc_err *err);
/* Into an empty file. Does not sync. PROTOCOL for bad sizes, IO. */
CC_MUST_USE int cc_layered_extents_write(const struct cc_layered_extents *extents, int fd, struct cc_err *err);
/* The file may be hostile. PROTOCOL, IO. The caller calls cc_layered_extents_done in any case. */
CC_MUST_USE int cc_layered_extents_read(int fd, struct cc_layered_extents *ret, struct cc_err *err);
/* The index of the first extent that ends after offset; count if there is none. */
size_t cc_layered_extents_find(const struct cc_layered_extents *extents, int64_t offset);
void cc_layered_extents_done(struct cc_layered_extents *extents);

#endif
