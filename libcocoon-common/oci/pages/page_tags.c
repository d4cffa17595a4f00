/* A guest cannot craft a page with another page's tag, because each pack's tags have a random key, and neither key
 * nor tags leave the node. A guess succeeds with a probability below 2^-119, and tags are compared in constant time.
 * Tags outlast their packs in the cache, however full the disk is. Page tags take 0.4 % of the size of the data.
 * They may fill a quarter of `SNAPSHOT_CACHE_MIB`, and expire after 24 hours without use. */
#include "oci/page_tags.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/modes.h>
#include <string.h>
#include <sys/file.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/assert.h"
#include "oci/scratch.h"

#define KEY_LABEL "cocoon page tags 1"

struct header {
    uint8_t secret[CC_CIPHER_KEY_BYTES], checksum[CC_SHA256_BYTES];
};
static_assert(sizeof(struct header) == CC_PAGE_TAGS_HEADER_BYTES, "the header has no padding");

/* Without the checksum, a file that a crash has filled with zeros would have a secret that a guest can guess. */
static bool read_header(int fd, struct header *ret) {
    uint8_t checksum[CC_SHA256_BYTES];
    if (cc_scratch_read(fd, 0, ret, sizeof *ret, NULL) != 0)
        return false;
    cc_sha256_of(ret->secret, sizeof ret->secret, checksum);
    return memcmp(checksum, ret->checksum, sizeof checksum) == 0;
}

static bool write_header(int fd, struct header *ret) {
    if (getrandom(ret->secret, sizeof ret->secret, 0) != (ssize_t)sizeof ret->secret)
        return false;
    cc_sha256_of(ret->secret, sizeof ret->secret, ret->checksum);
    return cc_scratch_write(fd, 0, ret, sizeof *ret, NULL) == 0;
}

/* The lock makes threads that find a new file agree on one secret. */
static bool ensure_header(int fd, struct header *ret) {
    if (read_header(fd, ret))
        return true;
    bool has_header = flock(fd, LOCK_EX) == 0 && (read_header(fd, ret) || write_header(fd, ret));
    flock(fd, LOCK_UN);
    return has_header;
}

/* libcrypto's GCM without its EVP layer, whose parameter lookups for each page cost as much as the tag itself. */
struct gmac {
    EVP_CIPHER_CTX *aes;
    GCM128_CONTEXT *mode;
};

static void gmac_done(struct gmac *gmac) {
    CRYPTO_gcm128_release(gmac->mode);
    EVP_CIPHER_CTX_free(gmac->aes);
}

static void encrypt_block(const unsigned char in[16], unsigned char out[16], const void *key) {
    const struct gmac *gmac = key;
    int written = 0;
    cc_assert(EVP_EncryptUpdate(gmac->aes, out, &written, in, 16) == 1 && written == 16);
}

/* False when the file is unusable. *ret is zeroed before, and must not move. */
static bool open_gmac(const struct cc_tagged_slots *slots, struct gmac *ret) {
    struct header header;
    uint8_t key[CC_SHA256_BYTES];
    cc_assert(slots->count <= CC_FRAME_PAGES && slots->first <= CC_PACK_PAGES_MAX - slots->count);
    if (slots->fd < 0 || !ensure_header(slots->fd, &header))
        return false;
    struct cc_sha256 *hash cc_cleanup(cc_sha256_free_p) = cc_sha256_new();
    cc_sha256_update(hash, KEY_LABEL, sizeof KEY_LABEL);
    cc_sha256_update(hash, header.secret, sizeof header.secret);
    cc_sha256_update(hash, slots->pack_key->bytes, sizeof slots->pack_key->bytes);
    cc_sha256_final(hash, key);
    ret->aes = EVP_CIPHER_CTX_new();
    cc_assert(ret->aes && EVP_EncryptInit_ex(ret->aes, EVP_aes_256_ecb(), NULL, key, NULL) == 1);
    ret->mode = CRYPTO_gcm128_new(ret, encrypt_block);
    cc_assert(ret->mode);
    return true;
}

static void make_tag(struct gmac *gmac, const uint8_t *page, const uint8_t *hash, uint8_t ret[CC_PAGE_TAG_BYTES]) {
    static const uint8_t nonce[12];
    CRYPTO_gcm128_setiv(gmac->mode, nonce, sizeof nonce);
    cc_assert(CRYPTO_gcm128_aad(gmac->mode, page, CC_PAGE_BYTES) == 0);
    cc_assert(CRYPTO_gcm128_aad(gmac->mode, hash, CC_SHA256_BYTES) == 0);
    CRYPTO_gcm128_tag(gmac->mode, ret, CC_PAGE_TAG_BYTES);
}

static int64_t offset_of(const struct cc_tagged_slots *slots) {
    return (int64_t)(CC_PAGE_TAGS_HEADER_BYTES + slots->first * CC_PAGE_TAG_BYTES);
}

static void write_tags(const struct cc_tagged_slots *slots, const void *tags) {
    cc_ignore(cc_scratch_write(slots->fd, offset_of(slots), tags, slots->count * CC_PAGE_TAG_BYTES, NULL),
              "a page without a tag is hashed");
}

/* Adjacent pages go into one call, which looks the algorithm up once. Returns the number of pages. */
static uint32_t hash_pages(const uint8_t *const *pages, uint32_t count, uint8_t ret[][CC_SHA256_BYTES]) {
    uint32_t hashed = 0;
    for (uint32_t i = 0, run; i < count; i += run) {
        run = 1;
        if (!pages[i])
            continue;
        while (i + run < count && pages[i + run] == pages[i] + run * CC_PAGE_BYTES)
            run++;
        cc_sha256_of_each(pages[i], CC_PAGE_BYTES, run, ret[i]);
        hashed += run;
    }
    return hashed;
}

uint32_t cc_page_tags_hash(const struct cc_tagged_slots *slots, uint8_t ret[][CC_SHA256_BYTES]) {
    uint8_t stored[CC_FRAME_PAGES][CC_PAGE_TAG_BYTES] = {0}, tags[CC_FRAME_PAGES][CC_PAGE_TAG_BYTES];
    const uint8_t *unknown[CC_FRAME_PAGES] = {0};
    bool has_new_tags = false;
    struct gmac gmac cc_cleanup(gmac_done) = {0};
    if (!open_gmac(slots, &gmac) || pread(slots->fd, stored, slots->count * CC_PAGE_TAG_BYTES, offset_of(slots)) < 0)
        return hash_pages(slots->pages, slots->count, ret);
    for (size_t i = 0; i < slots->count; i++) {
        if (!slots->pages[i])
            continue;
        make_tag(&gmac, slots->pages[i], slots->hashes + i * CC_SHA256_BYTES, tags[i]);
        /* In constant time, because a guest that learns of a partial match learns about the key. */
        if (CRYPTO_memcmp(tags[i], stored[i], CC_PAGE_TAG_BYTES) == 0)
            memcpy(ret[i], slots->hashes + i * CC_SHA256_BYTES, CC_SHA256_BYTES);
        else
            unknown[i] = slots->pages[i];
    }
    uint32_t hashed = hash_pages(unknown, slots->count, ret);
    for (size_t i = 0; i < slots->count; i++) {
        if (unknown[i] && memcmp(ret[i], slots->hashes + i * CC_SHA256_BYTES, CC_SHA256_BYTES) == 0) {
            memcpy(stored[i], tags[i], CC_PAGE_TAG_BYTES);
            has_new_tags = true;
        }
    }
    if (has_new_tags)
        write_tags(slots, stored);
    return hashed;
}

void cc_page_tags_store(const struct cc_tagged_slots *slots) {
    uint8_t tags[CC_FRAME_PAGES][CC_PAGE_TAG_BYTES];
    struct gmac gmac cc_cleanup(gmac_done) = {0};
    if (!open_gmac(slots, &gmac))
        return;
    for (size_t i = 0; i < slots->count; i++)
        make_tag(&gmac, slots->pages[i], slots->hashes + i * CC_SHA256_BYTES, tags[i]);
    write_tags(slots, tags);
}
