#include "oci/imported_hashes.h"

#include <string.h>

#include "aio/io.h"
#include "oci/page_cursor.h"

struct expansion {
    const struct cc_base_hashes *hashes;
    int64_t base_bytes;
    const struct cc_page_table *table;
    const struct cc_paged_file *file;
};

/* A map only states a file's digest. Whoever can write to the registry could state it for other pages. */
static bool has_stated_digest(const struct expansion *expansion) {
    struct cc_sha256 *digest cc_cleanup(cc_sha256_free_p) = cc_sha256_new();
    struct cc_page_cursor cursor;
    uint8_t found[CC_SHA256_BYTES];
    int rc = cc_page_cursor_begin(&cursor, expansion->table, expansion->file->name, NULL);
    for (; rc == 0 && cursor.rest.page != CC_NO_PAGE; rc = cc_page_cursor_advance(&cursor, NULL))
        cc_page_digest_add(digest, cursor.rest.page, cursor.hashes[cursor.at]);
    cc_sha256_final(digest, found);
    return rc == 0 && memcmp(found, expansion->file->digest, sizeof found) == 0;
}

static void store_pages(const struct expansion *expansion) {
    struct cc_page_claim claims[CC_FRAME_PAGES];
    struct cc_page_cursor cursor;
    uint32_t count = 0;
    int rc = cc_page_cursor_begin(&cursor, expansion->table, expansion->file->name, NULL);
    for (; rc == 0 && cursor.rest.page != CC_NO_PAGE; rc = cc_page_cursor_advance(&cursor, NULL)) {
        claims[count].page = cursor.rest.page;
        memcpy(claims[count++].hash, cursor.hashes[cursor.at], CC_SHA256_BYTES);
        if (count == CC_FRAME_PAGES) {
            cc_base_hashes_store(expansion->hashes, claims, count);
            count = 0;
        }
    }
    cc_base_hashes_store(expansion->hashes, claims, count);
}

static int expand(void *arg, struct cc_err *err CC_UNUSED) {
    const struct expansion *expansion = arg;
    char digest[CC_DIGEST_BYTES];
    bool is_imported = false;
    cc_digest_format(expansion->file->digest, digest);
    struct cc_page_claim claim = cc_base_hashes_digest_claim(expansion->base_bytes, digest);
    cc_base_hashes_confirm(expansion->hashes, &claim, 1, &is_imported);
    if (!is_imported || !has_stated_digest(expansion))
        return 0;
    store_pages(expansion);
    /* Otherwise each fork that shares the file would repeat the work. */
    claim = cc_base_hashes_digest_claim(expansion->base_bytes, "");
    cc_base_hashes_store(expansion->hashes, &claim, 1);
    return 0;
}

void cc_imported_hashes_expand(const struct cc_base_hashes *hashes, int64_t base_bytes,
                               const struct cc_page_table *table, const char *name) {
    struct expansion expansion = {hashes, base_bytes, table, cc_page_table_file(table, name)};
    if (hashes->fd >= 0 && expansion.file && base_bytes <= CC_PAGED_FILE_BYTES_MAX)
        cc_ignore(cc_work(expand, &expansion, NULL), "a page without an entry is read");
}
