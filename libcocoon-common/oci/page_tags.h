/* Page tags let a node recognize a page that it has hashed before, much faster than SHA-256 does.
 *
 * A tag is the GMAC of a page followed by its SHA-256, so it says only "these bytes have this hash". That stays true
 * wherever and whenever the tag is found: a stale, misplaced or damaged tag matches nothing, and the page is hashed.
 * The nonce is fixed, which is safe only as long as keys and tags never leave the node.
 *
 * Each pack has one file: a random secret, its SHA-256, then a tag for each slot, with zeros for none. The GMAC's key
 * is derived from the secret and the pack's key, so the tags of an encrypted pack reveal nothing without that key.
 *
 * Both calls block, and may use one file on several threads, each with its own open file. They touch only the header
 * and the given slots, whatever the file holds. They cannot fail: without a usable file, pages are hashed. */
#ifndef CC_OCI_PAGE_TAGS_H
#define CC_OCI_PAGE_TAGS_H

#include "oci/cipher.h"
#include "oci/page_format.h"

#define CC_PAGE_TAGS_HEADER_BYTES ((size_t)64)
#define CC_PAGE_TAG_BYTES ((size_t)16)

/* Consecutive slots of one pack, and a page for each. All borrowed. */
struct cc_tagged_slots {
    int fd;                               /* the pack's tags, for reading and writing; -1 = none */
    const struct cc_cipher_key *pack_key; /* zeros for a plain pack */
    uint32_t first, count;                /* count is at most CC_FRAME_PAGES */
    const uint8_t *hashes;                /* of those slots, as in the pack's index */
    const uint8_t *pages[CC_FRAME_PAGES]; /* NULL = skip that slot */
};

/* ret[i] becomes the SHA-256 of pages[i]. A page that turns out to be its slot's gets a tag if it had no valid one.
 * Returns the number of pages that had to be hashed. */
uint32_t cc_page_tags_hash(const struct cc_tagged_slots *slots, uint8_t ret[][CC_SHA256_BYTES]);
/* Stores the tags of a new pack. The caller guarantees that each page is present and has the hash of its slot. */
void cc_page_tags_store(const struct cc_tagged_slots *slots);

#endif
