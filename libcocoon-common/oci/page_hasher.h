/* Finds the SHA-256 of a snapshot's pages: from the base's index where a page tag shows that the page at that position
 * is unchanged, and otherwise by hashing. The result is the same either way. */
#ifndef CC_OCI_PAGE_HASHER_H
#define CC_OCI_PAGE_HASHER_H

#include "oci/page_job.h"
#include "oci/page_table.h"

/* Pages of one file in ascending order. */
struct cc_page_batch {
    const char *file;
    bool is_last; /* of its file; every file has one, which may be empty */
    uint32_t count;
    uint32_t numbers[CC_FRAME_PAGES];
    uint8_t hashes[CC_FRAME_PAGES][CC_SHA256_BYTES];
    uint8_t *pages;
    uint32_t hashed;        /* number of pages that needed SHA-256 */
    bool is_pending;        /* set by cc_page_scan until the receiver has returned */
    struct cc_page_job job; /* in which cc_page_scan hashes the batch */
    /* The page's bytes are absent, and its hash is that of a usable pack's page at the same position. */
    bool is_unread[CC_FRAME_PAGES];
};

struct cc_page_hasher;
/* Both are borrowed. Packs may be added to the base at any time; once it has a new map, only free() may follow. */
struct cc_page_hasher *cc_page_hasher_new(const struct cc_page_table *base, const struct cc_pack_cache *cache);
/* Sets hashed, and the hashes of all pages that were read. Blocks; several threads may call it at once. With a NULL
 * hasher, every such page is hashed. */
void cc_page_hasher_run(const struct cc_page_hasher *hasher, struct cc_page_batch *batch);
/* Sets each hash to that of the base's page at the same position, or to zeros if no pack that was usable at
 * cc_page_hasher_new has one. Needs no pages. Blocks as above; hasher may be NULL. */
void cc_page_hasher_find_reusable(const struct cc_page_hasher *hasher, struct cc_page_batch *batch);

#endif
