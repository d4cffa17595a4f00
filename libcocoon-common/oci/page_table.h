/* What a v3 manifest says about pages: its packs, and which page of which file is in which slot. Hashes and extents
 * stay in two scratch files, so memory grows by 4 bytes for each 128 pages only. */
#ifndef CC_OCI_PAGE_TABLE_H
#define CC_OCI_PAGE_TABLE_H

#include "oci/cipher.h"
#include "oci/pack_cache.h"
#include "oci/page_format.h"
#include "oci/snapshot.h"

struct cc_pack {
    char digest[CC_DIGEST_BYTES], index_digest[CC_DIGEST_BYTES];
    const char *origin;  /* the repository that it was first pushed to; in the table's arena */
    uint32_t generation; /* packs of one generation were written together, and cover different parts of a file */
    uint32_t pages;
    int64_t bytes;
    int64_t index_at;     /* in the table's file of indexes */
    uint32_t *frame_ends; /* in the table's arena */
    bool is_usable;       /* its index is loaded, and a push may refer to its pages */
    bool is_encrypted;
    struct cc_cipher_key key; /* of the pack and its index */
    /* Set by cc_page_table_read_map: */
    uint32_t live_pages; /* that the map refers to */
    int64_t live_bytes;  /* their share of pack and index */
    uint32_t rank;       /* in the order of first use; CC_PACK_UNUSED when no page is live */
};
#define CC_PACK_UNUSED UINT32_MAX

struct cc_page_table {
    struct cc_arena arena;
    struct cc_pack *packs;
    uint32_t pack_count, pack_capacity;
    struct cc_paged_file *files; /* in the order of the archive */
    uint32_t file_count;
    int indexes, map; /* descriptors; map is -1 until there is one */
    int64_t index_bytes, map_bytes;
    bool is_encrypted; /* the map, and packs that are added; those of a template may be plain */
    struct cc_cipher_key map_key;
};

/* Empty. The caller frees it, also after any failure below. */
CC_MUST_USE int cc_page_table_new(const char *spool_directory, struct cc_page_table **ret, struct cc_err *err);
void cc_page_table_free(struct cc_page_table *table); /* NULL is fine */
CC_DEFINE_CLEANUP(struct cc_page_table, cc_page_table_free)
/* Adds a pack that is not usable yet, with room for its index. The pointer is valid until the next call. */
struct cc_pack *cc_page_table_add(struct cc_page_table *table, uint32_t pages);
/* The size of its index in the registry and in the cache. */
static inline int64_t cc_pack_index_bytes(const struct cc_pack *pack) {
    return cc_index_bytes(pack->pages) + (pack->is_encrypted ? (int64_t)CC_CIPHER_TAG_BYTES : 0);
}
static inline int64_t cc_pack_stored_bytes(const struct cc_pack *pack) {
    return pack->bytes + cc_index_bytes(pack->pages);
}

/* Adds the packs that the layers list. PROTOCOL, LIMIT. */
CC_MUST_USE int cc_page_table_take_layers(struct cc_page_table *table, const struct cc_manifest *manifest,
                                          struct cc_err *err);
/* After the layers, and before indexes and map are fetched. keys: layer_keys of the same manifest's config. */
void cc_page_table_take_keys(struct cc_page_table *table, const struct cc_cipher_key *keys);
/* Takes over a decompressed map and checks every extent. Blocks. PROTOCOL, LIMIT, IO. */
CC_MUST_USE int cc_page_table_read_map(struct cc_page_table *table, int take_fd, int64_t bytes, struct cc_err *err);
/* Checks the index at pack->index_at and makes the pack usable. Blocks. PROTOCOL, IO. */
CC_MUST_USE int cc_page_table_read_index(const struct cc_page_table *table, struct cc_pack *pack, struct cc_err *err);
/* NULL when there is no such file. */
const struct cc_paged_file *cc_page_table_file(const struct cc_page_table *table, const char *name);

/* The extents of one file, in order. */
#define CC_EXTENTS_BUFFERED 512
struct cc_extent_reader {
    int fd;
    int64_t at;
    uint32_t left; /* not yet returned */
    size_t next, count;
    uint8_t buffer[CC_EXTENTS_BUFFERED * CC_MAP_EXTENT_BYTES];
};
/* file: NULL = one without extents. */
void cc_extents_begin(struct cc_extent_reader *reader, int fd, const struct cc_paged_file *file);
/* reader->left must not be 0. Blocks when reader->next == reader->count. IO. */
CC_MUST_USE int cc_extents_next(struct cc_extent_reader *reader, struct cc_extent *ret, struct cc_err *err);

#endif
