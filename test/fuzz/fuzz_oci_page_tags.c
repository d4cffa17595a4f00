/* A file of page tags, its pages and their index, all edited by the input. Every page must still get its own SHA-256,
 * and afterwards only the pages that differ from the index are hashed.
 *
 * Input: edits of three bytes: the kind, a position, a value. */
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/file.h"
#include "fuzz.h"
#include "oci/page_tags.h"

#define SLOTS 8
#define EDITS_MAX ((size_t)64)

enum edit { WRITE_FILE, CUT_FILE, COPY_TAG, WRITE_PAGE, COPY_PAGE, COPY_HASH, USE, EDIT_KINDS };

static uint8_t pages[SLOTS][CC_PAGE_BYTES], hashes[SLOTS][CC_SHA256_BYTES];

static void use(const struct cc_tagged_slots *slots) {
    uint8_t wanted[SLOTS][CC_SHA256_BYTES], found[SLOTS][CC_SHA256_BYTES];
    uint32_t changed = 0;
    cc_sha256_of_each(pages, CC_PAGE_BYTES, SLOTS, (uint8_t *)wanted);
    for (size_t i = 0; i < SLOTS; i++)
        changed += memcmp(wanted[i], hashes[i], CC_SHA256_BYTES) != 0;
    fuzz_require(cc_page_tags_hash(slots, found) >= changed && memcmp(found, wanted, sizeof found) == 0);
    fuzz_require(cc_page_tags_hash(slots, found) == changed && memcmp(found, wanted, sizeof found) == 0);
}

static off_t tag_at(size_t slot) {
    return (off_t)(CC_PAGE_TAGS_HEADER_BYTES + slot % SLOTS * CC_PAGE_TAG_BYTES);
}

static void apply(const struct cc_tagged_slots *slots, enum edit kind, size_t at, uint8_t value) {
    uint8_t tag[CC_PAGE_TAG_BYTES] = {0};
    if (kind == WRITE_FILE)
        fuzz_require(pwrite(slots->fd, &value, 1, (off_t)at) == 1);
    else if (kind == CUT_FILE)
        fuzz_require(ftruncate(slots->fd, (off_t)at) == 0);
    else if (kind == COPY_TAG)
        fuzz_require(pread(slots->fd, tag, sizeof tag, tag_at(value)) >= 0 &&
                     pwrite(slots->fd, tag, sizeof tag, tag_at(at)) > 0);
    else if (kind == WRITE_PAGE)
        pages[at % SLOTS][at * 16 + value % 16] = value;
    else if (kind == COPY_PAGE)
        memmove(pages[at % SLOTS], pages[value % SLOTS], CC_PAGE_BYTES);
    else if (kind == COPY_HASH)
        memmove(hashes[at % SLOTS], hashes[value % SLOTS], CC_SHA256_BYTES);
    else
        use(slots);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    static const struct cc_cipher_key key;
    int fd cc_cleanup(cc_fd_close_p) = memfd_create("tags", MFD_CLOEXEC);
    struct cc_tagged_slots slots = {.fd = fd, .pack_key = &key, .count = SLOTS, .hashes = (const uint8_t *)hashes};
    for (int i = 0; i < SLOTS; i++)
        slots.pages[i] = memset(pages[i], i, CC_PAGE_BYTES);
    cc_sha256_of_each(pages, CC_PAGE_BYTES, SLOTS, (uint8_t *)hashes);
    cc_page_tags_store(&slots);
    for (size_t at = 0; at + 3 <= size && at < 3 * EDITS_MAX; at += 3)
        apply(&slots, data[at] % EDIT_KINDS, data[at + 1], data[at + 2]);
    use(&slots);
    return 0;
}
