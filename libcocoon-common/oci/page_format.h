/* The binary parts of snapshot format v3: packs, their indexes and the page map (docs/internals/snapshots.md).
 * Pure. Numbers are little-endian. */
#ifndef CC_OCI_PAGE_FORMAT_H
#define CC_OCI_PAGE_FORMAT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/attributes.h"
#include "base/codec.h"
#include "base/error.h"

#define CC_PAGE_BYTES ((size_t)4096)
#define CC_FRAME_PAGES 128U /* of every frame of a pack but its last */
#define CC_FRAME_BYTES (CC_FRAME_PAGES * CC_PAGE_BYTES)
#define CC_FRAME_STORED_BYTES_MAX (CC_FRAME_BYTES + CC_FRAME_BYTES / 64) /* above zstd's worst case */
#define CC_PACK_FRAMES_MAX 512U
#define CC_PACK_PAGES_MAX (CC_PACK_FRAMES_MAX * CC_FRAME_PAGES)
#define CC_PACKS_MAX 4095U /* two layers each, and the map: registries take 8,192 layers */
#define CC_PAGED_FILE_BYTES_MAX ((int64_t)UINT32_MAX * (int64_t)CC_PAGE_BYTES)

/* Every blob begins with 8 bytes that tell its kind and 16 random ones. So no upload has the digest of an earlier one,
 * which a registry would keep even if it is damaged. */
#define CC_PAGE_HEADER_BYTES ((size_t)24)
enum cc_page_blob { CC_BLOB_PACK, CC_BLOB_INDEX, CC_BLOB_MAP };
void cc_page_header_encode(enum cc_page_blob kind, uint64_t salt_a, uint64_t salt_b, uint8_t ret[CC_PAGE_HEADER_BYTES]);
bool cc_page_header_is(enum cc_page_blob kind, const uint8_t header[CC_PAGE_HEADER_BYTES]);

static inline uint32_t cc_le32(const uint8_t *at) {
    return (uint32_t)at[0] | (uint32_t)at[1] << 8 | (uint32_t)at[2] << 16 | (uint32_t)at[3] << 24;
}
static inline void cc_le32_put(uint8_t *at, uint32_t value) {
    for (unsigned i = 0; i < 4; i++)
        at[i] = (uint8_t)(value >> (8 * i));
}

/* --- an index: the header, the hash of each page, then the end of each frame within the pack ---------------------- */

static inline uint32_t cc_frames_of(uint32_t pages) {
    return (pages + CC_FRAME_PAGES - 1) / CC_FRAME_PAGES;
}
static inline int64_t cc_index_hash_offset(uint32_t slot) {
    return (int64_t)CC_PAGE_HEADER_BYTES + (int64_t)slot * CC_SHA256_BYTES;
}
static inline int64_t cc_index_bytes(uint32_t pages) {
    return cc_index_hash_offset(pages) + (int64_t)cc_frames_of(pages) * 4;
}
/* The inverse of cc_index_bytes; 0 when no index has that size. */
uint32_t cc_index_pages(int64_t bytes);
/* Reads the table at the end of an index into ret_ends, which has room for `frames`. PROTOCOL unless the frames fill a
 * pack of pack_bytes. */
CC_MUST_USE int cc_index_parse_frames(const uint8_t *table, uint32_t frames, int64_t pack_bytes, uint32_t *ret_ends,
                                      struct cc_err *err);

/* --- the map: the header, the number of files, their records, then the extents of each file in turn --------------- */

#define CC_MAP_FILES_OFFSET (CC_PAGE_HEADER_BYTES + 4)
#define CC_MAP_NAME_BYTES 256
#define CC_MAP_FILE_BYTES ((size_t)CC_MAP_NAME_BYTES + CC_SHA256_BYTES + 4)
#define CC_MAP_EXTENT_BYTES ((size_t)16)

struct cc_paged_file {
    char name[CC_MAP_NAME_BYTES];
    uint8_t digest[CC_SHA256_BYTES]; /* over cc_page_digest_add of each page that is not zero */
    uint32_t extent_count;
    /* Not stored: */
    int64_t extents_at; /* in the map */
    uint32_t end_page;  /* after its last extent */
};
void cc_paged_file_encode(const struct cc_paged_file *file, uint8_t ret[CC_MAP_FILE_BYTES]);
/* PROTOCOL for a name that a snapshot's file may not have. */
CC_MUST_USE int cc_paged_file_parse(const uint8_t record[CC_MAP_FILE_BYTES], struct cc_paged_file *ret,
                                    struct cc_err *err);
void cc_page_digest_add(struct cc_sha256 *digest, uint32_t page, const uint8_t hash[CC_SHA256_BYTES]);

/* Pages [page, page + count) of a file are slots [slot, slot + count) of a pack. A page without an extent is zero. */
struct cc_extent {
    uint32_t page, count, pack, slot;
};
void cc_extent_encode(const struct cc_extent *extent, uint8_t ret[CC_MAP_EXTENT_BYTES]);
struct cc_extent cc_extent_parse(const uint8_t record[CC_MAP_EXTENT_BYTES]);

/* --- where the body of a tar entry lies in its file ----------------------------------------------------------------
 */

struct cc_segment {
    int64_t offset, length;
};
struct cc_file_layout {
    const struct cc_segment *segments; /* ascending, none empty; in the arena */
    size_t count;
    int64_t file_bytes; /* holes included */
};
/* sparse_map: NULL for a file without holes. PROTOCOL unless the segments ascend, lie within sparse_size and add up to
 * body_bytes. LIMIT beyond CC_PAGED_FILE_BYTES_MAX. */
CC_MUST_USE int cc_file_layout_parse(const char *sparse_map, int64_t sparse_size, int64_t body_bytes,
                                     struct cc_arena *arena, struct cc_file_layout *ret, struct cc_err *err);

#endif
