/* NAME.hashes of a local snapshot (oci/layered_file.h): lets a push confirm, without reading a page of the base, that
 * the page has a given SHA-256.
 *
 * Entry N is the first 16 bytes of the SHA-256 of the base's identity (inode, size and time of last write), N, and the
 * hash of page N. An entry that is missing, torn, damaged, misplaced or from another base therefore confirms nothing.
 * An import may add one entry after that of the last page, with the file digest (oci/page_format.h) in place of a hash.
 * Entries let their reader test a guess of a page, so the file must stay beside the base, which has the page itself.
 *
 * All calls block, and may run on several threads and in several processes at once. They cannot fail: a page that is
 * not confirmed is read. */
#ifndef CC_OCI_BASE_HASHES_H
#define CC_OCI_BASE_HASHES_H

#include <sys/stat.h>

#include "oci/page_format.h"

#define CC_BASE_HASH_BYTES ((size_t)16)

struct cc_base_hashes {
    int fd; /* -1 = none */
    uint8_t identity[16];
};
/* A claim that a page of the base has a hash. A page of zeros has a hash of zeros. */
struct cc_page_claim {
    uint32_t page;
    uint8_t hash[CC_SHA256_BYTES];
};

/* Never creates the file, since other runtimes would export it. The caller closes ret->fd. */
void cc_base_hashes_open(int directory, const char *name, const struct stat *base, struct cc_base_hashes *ret);
/* Both take at most CC_FRAME_PAGES claims, in ascending order. */
void cc_base_hashes_confirm(const struct cc_base_hashes *hashes, const struct cc_page_claim *claims, uint32_t count,
                            bool *ret_is_true);
void cc_base_hashes_store(const struct cc_base_hashes *hashes, const struct cc_page_claim *claims, uint32_t count);
/* The claim that a base of so many bytes, at most CC_PAGED_FILE_BYTES_MAX, has that file digest. */
struct cc_page_claim cc_base_hashes_digest_claim(int64_t bytes, const char *digest);
/* Stores that claim for the flat file `name`, which must be complete. Does nothing for a file without hashes. */
void cc_base_hashes_store_digest(int directory, const char *name, const char *digest);

#endif
