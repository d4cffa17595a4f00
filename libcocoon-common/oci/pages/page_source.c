#include "oci/page_source.h"

#include <string.h>
#include <sys/param.h>

enum origin { BASE, DELTA, ZERO };

static const uint8_t zeros[CC_PAGE_BYTES];

static void find_origins(const struct cc_layered_extents *extents, const struct cc_page_batch *batch,
                         enum origin *ret) {
    for (uint32_t i = 0; i < batch->count; i++) {
        int64_t offset = (int64_t)(batch->numbers[i] * CC_PAGE_BYTES);
        size_t next = cc_layered_extents_find(extents, offset);
        if (next == extents->count || offset < extents->items[next].offset)
            ret[i] = BASE;
        else
            ret[i] = extents->items[next].delta_offset == CC_LAYERED_ZERO ? ZERO : DELTA;
    }
}

static struct cc_page_claim claim_of(uint32_t page, const uint8_t *hash) {
    struct cc_page_claim claim = {.page = page};
    memcpy(claim.hash, hash, sizeof claim.hash);
    return claim;
}

/* Where the registry has no usable page, the claim is that the base's page is zero. */
static void skip_confirmed(const struct cc_page_source *source, const struct cc_page_hasher *hasher,
                           struct cc_page_batch *batch, enum origin *origins) {
    struct cc_page_claim claims[CC_FRAME_PAGES];
    bool is_true[CC_FRAME_PAGES];
    uint32_t count = 0;
    cc_page_hasher_find_reusable(hasher, batch);
    for (uint32_t i = 0; i < batch->count; i++)
        if (origins[i] == BASE)
            claims[count++] = claim_of(batch->numbers[i], batch->hashes[i]);
    cc_base_hashes_confirm(&source->hashes, claims, count, is_true);
    for (uint32_t i = 0, claim = 0; i < batch->count; i++) {
        if (origins[i] != BASE || !is_true[claim++])
            continue;
        if (memcmp(batch->hashes[i], zeros, CC_SHA256_BYTES) == 0)
            origins[i] = ZERO;
        else
            batch->is_unread[i] = true;
    }
}

static int read_run(const struct cc_layered_file *file, struct cc_page_batch *batch, uint32_t first, uint32_t count,
                    struct cc_err *err) {
    uint8_t *into = batch->pages + first * CC_PAGE_BYTES;
    int64_t offset = (int64_t)(batch->numbers[first] * CC_PAGE_BYTES);
    size_t bytes = MIN(count * CC_PAGE_BYTES, (size_t)(file->extents.file_bytes - offset));
    int rc = cc_layered_read(file, offset, into, bytes, err);
    if (rc)
        cc_err_wrap(err, "file %s of the local snapshot", batch->file);
    memset(into + bytes, 0, count * CC_PAGE_BYTES - bytes);
    return rc;
}

static int read_pages(const struct cc_layered_file *file, struct cc_page_batch *batch, const enum origin *origins,
                      struct cc_err *err) {
    int rc = 0;
    for (uint32_t i = 0, run; rc == 0 && i < batch->count; i += MAX(run, 1)) {
        for (run = 0; i + run < batch->count && batch->numbers[i + run] == batch->numbers[i] + run &&
                      origins[i + run] != ZERO && !batch->is_unread[i + run];)
            run++;
        if (run > 0)
            rc = read_run(file, batch, i, run, err);
    }
    return rc;
}

/* What this batch has learned about the base. */
struct findings {
    struct cc_page_claim claims[CC_FRAME_PAGES];
    const uint8_t *hashes[CC_FRAME_PAGES]; /* where each claim's hash will be, once the batch is hashed */
    uint32_t count;
};

static void drop_zeros(struct cc_page_batch *batch, const enum origin *origins, struct findings *findings) {
    uint32_t kept = 0;
    for (uint32_t i = 0; i < batch->count; i++) {
        const uint8_t *page = batch->pages + i * CC_PAGE_BYTES;
        bool is_unread = batch->is_unread[i];
        bool is_zero = origins[i] == ZERO || (!is_unread && memcmp(page, zeros, CC_PAGE_BYTES) == 0);
        if (origins[i] == BASE && !is_unread) {
            findings->claims[findings->count].page = batch->numbers[i];
            findings->hashes[findings->count++] = is_zero ? zeros : batch->hashes[kept];
        }
        if (is_zero)
            continue;
        if (kept < i && is_unread)
            memcpy(batch->hashes[kept], batch->hashes[i], CC_SHA256_BYTES);
        else if (kept < i)
            memcpy(batch->pages + kept * CC_PAGE_BYTES, page, CC_PAGE_BYTES);
        batch->is_unread[kept] = is_unread;
        batch->numbers[kept++] = batch->numbers[i];
    }
    batch->count = kept;
}

int cc_page_source_fill(const struct cc_page_source *source, const struct cc_page_hasher *hasher,
                        struct cc_page_batch *batch, struct cc_err *err) {
    enum origin origins[CC_FRAME_PAGES] = {0};
    struct findings findings = {0};
    find_origins(&source->file.extents, batch, origins);
    if (source->hashes.fd >= 0)
        skip_confirmed(source, hasher, batch, origins);
    int rc = read_pages(&source->file, batch, origins, err);
    if (rc)
        return rc;
    drop_zeros(batch, origins, &findings);
    cc_page_hasher_run(hasher, batch);
    for (uint32_t i = 0; i < findings.count; i++)
        memcpy(findings.claims[i].hash, findings.hashes[i], CC_SHA256_BYTES);
    if (source->hashes.fd >= 0)
        cc_base_hashes_store(&source->hashes, findings.claims, findings.count);
    return 0;
}
