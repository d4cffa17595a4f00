#include "oci/base_hashes.h"

#include <fcntl.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/file.h"
#include "oci/layered_file.h"

#define WINDOW_ENTRIES 256U /* read or written in one call */

/* Short enough for one block of SHA-256. */
struct statement {
    uint8_t identity[16], page[4], hash[CC_SHA256_BYTES];
};

void cc_base_hashes_open(int directory, const char *name, const struct stat *base, struct cc_base_hashes *ret) {
    char *entry cc_cleanup(cc_free_p) = cc_xasprintf("%s" CC_LAYERED_HASHES, name);
    const uint64_t facts[] = {base->st_ino, (uint64_t)base->st_size, (uint64_t)base->st_mtim.tv_sec,
                              (uint64_t)base->st_mtim.tv_nsec};
    uint8_t digest[CC_SHA256_BYTES];
    struct stat status;
    ret->fd = cc_layered_owner(entry) ? openat(directory, entry, O_RDWR | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK) : -1;
    if (ret->fd >= 0 && (fstat(ret->fd, &status) != 0 || !S_ISREG(status.st_mode)))
        cc_fd_close_p(&ret->fd);
    cc_sha256_of(facts, sizeof facts, digest);
    memcpy(ret->identity, digest, sizeof ret->identity);
}

static void make_entries(const struct cc_base_hashes *hashes, const struct cc_page_claim *claims, uint32_t count,
                         uint8_t ret[][CC_SHA256_BYTES]) {
    struct statement statements[CC_FRAME_PAGES];
    cc_assert(count <= CC_FRAME_PAGES);
    for (uint32_t i = 0; i < count; i++) {
        memcpy(statements[i].identity, hashes->identity, sizeof hashes->identity);
        cc_le32_put(statements[i].page, claims[i].page);
        memcpy(statements[i].hash, claims[i].hash, CC_SHA256_BYTES);
    }
    if (count > 0)
        cc_sha256_of_each(statements, sizeof *statements, count, ret[0]);
}

/* The stored entries from one claim's page to a nearby later claim's; zeros where the file has none. */
struct window {
    uint32_t page, claims;
    int64_t offset;
    size_t bytes;
    uint8_t entries[WINDOW_ENTRIES][CC_BASE_HASH_BYTES];
};

static void read_window(int fd, const struct cc_page_claim *claims, uint32_t count, struct window *ret) {
    ret->page = claims[0].page;
    for (ret->claims = 1; ret->claims < count && claims[ret->claims].page - ret->page < WINDOW_ENTRIES;)
        ret->claims++;
    ret->offset = (int64_t)(ret->page * CC_BASE_HASH_BYTES);
    ret->bytes = (claims[ret->claims - 1].page - ret->page + 1) * CC_BASE_HASH_BYTES;
    ssize_t got = pread(fd, ret->entries, ret->bytes, ret->offset);
    size_t kept = got < 0 ? 0 : (size_t)got;
    memset((uint8_t *)ret->entries + kept, 0, ret->bytes - kept);
}

void cc_base_hashes_confirm(const struct cc_base_hashes *hashes, const struct cc_page_claim *claims, uint32_t count,
                            bool *ret_is_true) {
    uint8_t wanted[CC_FRAME_PAGES][CC_SHA256_BYTES];
    struct window window;
    make_entries(hashes, claims, count, wanted);
    for (uint32_t first = 0; first < count; first += window.claims) {
        read_window(hashes->fd, claims + first, count - first, &window);
        for (uint32_t i = first; i < first + window.claims; i++)
            ret_is_true[i] = memcmp(window.entries[claims[i].page - window.page], wanted[i], CC_BASE_HASH_BYTES) == 0;
    }
}

void cc_base_hashes_store(const struct cc_base_hashes *hashes, const struct cc_page_claim *claims, uint32_t count) {
    uint8_t entries[CC_FRAME_PAGES][CC_SHA256_BYTES];
    struct window window;
    make_entries(hashes, claims, count, entries);
    for (uint32_t first = 0; first < count; first += window.claims) {
        read_window(hashes->fd, claims + first, count - first, &window);
        for (uint32_t i = first; i < first + window.claims; i++)
            memcpy(window.entries[claims[i].page - window.page], entries[i], CC_BASE_HASH_BYTES);
        if (pwrite(hashes->fd, window.entries, window.bytes, window.offset) < 0)
            return;
    }
}

struct cc_page_claim cc_base_hashes_digest_claim(int64_t bytes, const char *digest) {
    struct cc_page_claim claim = {.page = (uint32_t)howmany(bytes, (int64_t)CC_PAGE_BYTES)};
    cc_assert(bytes <= CC_PAGED_FILE_BYTES_MAX);
    cc_sha256_of(digest, strlen(digest), claim.hash);
    return claim;
}

void cc_base_hashes_store_digest(int directory, const char *name, const char *digest) {
    struct cc_base_hashes hashes;
    struct stat status;
    if (strchr(name, '/') || fstatat(directory, name, &status, AT_SYMLINK_NOFOLLOW) != 0 ||
        status.st_size > CC_PAGED_FILE_BYTES_MAX)
        return;
    const struct cc_page_claim claim = cc_base_hashes_digest_claim(status.st_size, digest);
    cc_base_hashes_open(directory, name, &status, &hashes);
    if (hashes.fd >= 0)
        cc_base_hashes_store(&hashes, &claim, 1);
    cc_fd_close(hashes.fd);
}
