#include "oci/page_scan.h"

#include <string.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "oci/page_job.h"
#include "oci/page_source.h"

struct lane {
    struct cc_page_batch batch;
    const struct cc_page_hasher *hasher;
    bool has_source; /* false = the pages are in the batch */
    struct cc_page_source source;
};

struct cc_page_scan {
    cc_page_batch_fn receiver;
    void *ctx;
    struct lane *lanes; /* a ring; the one after `lane` is the oldest */
    size_t lane, lane_count;
    const char *file;
    bool has_source;
    struct cc_page_source source;
    struct cc_file_layout layout;
    size_t segment;
    int64_t done;    /* of that segment */
    int64_t partial; /* the page that is being put together after the last of the batch; -1 = none */
};

struct cc_page_scan *cc_page_scan_new(const struct cc_page_hasher *hasher, cc_page_batch_fn receiver, void *ctx) {
    struct cc_page_scan *scan = CC_NEW(struct cc_page_scan);
    *scan = (struct cc_page_scan){.receiver = receiver, .ctx = ctx, .lane_count = cc_page_job_lanes(), .partial = -1};
    scan->lanes = cc_xcalloc(scan->lane_count, sizeof *scan->lanes);
    for (size_t i = 0; i < scan->lane_count; i++)
        scan->lanes[i].hasher = hasher;
    return scan;
}

void cc_page_scan_free(struct cc_page_scan *scan) {
    if (!scan)
        return;
    for (size_t i = 0; i < scan->lane_count; i++) {
        cc_ignore(cc_page_job_wait(&scan->lanes[i].batch.job, NULL), "the scan has failed already");
        free(scan->lanes[i].batch.pages);
    }
    free(scan->lanes);
    free(scan);
}

/* --- the ring ----------------------------------------------------------------------------------------------------- */

static bool is_zero(const uint8_t *page) {
    static const uint8_t zeros[CC_PAGE_BYTES];
    return memcmp(page, zeros, CC_PAGE_BYTES) == 0;
}

static int hash_batch(void *arg, struct cc_err *err) {
    struct lane *lane = arg;
    memset(lane->batch.is_unread, 0, sizeof lane->batch.is_unread);
    if (lane->has_source)
        return cc_page_source_fill(&lane->source, lane->hasher, &lane->batch, err);
    cc_page_hasher_run(lane->hasher, &lane->batch);
    return 0;
}

static CC_YIELDS int next_lane(struct cc_page_scan *scan, struct cc_err *err) {
    scan->lane = (scan->lane + 1) % scan->lane_count;
    struct lane *lane = &scan->lanes[scan->lane];
    int rc = cc_page_job_wait(&lane->batch.job, err);
    if (rc == 0 && lane->batch.is_pending)
        rc = scan->receiver(scan->ctx, &lane->batch, err);
    lane->batch.is_pending = false;
    lane->batch.count = 0;
    return rc;
}

static CC_YIELDS int submit(struct cc_page_scan *scan, bool is_last, struct cc_err *err) {
    struct lane *lane = &scan->lanes[scan->lane];
    lane->batch.file = scan->file;
    lane->batch.is_last = is_last;
    lane->has_source = scan->has_source;
    lane->source = scan->source;
    lane->batch.is_pending = true;
    if (lane->batch.count > 0)
        cc_page_job_start(&lane->batch.job, hash_batch, lane);
    return next_lane(scan, err);
}

int cc_page_scan_finish(struct cc_page_scan *scan, struct cc_err *err) {
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < scan->lane_count; i++)
        rc = next_lane(scan, err);
    return rc;
}

/* --- pages -------------------------------------------------------------------------------------------------------- */

static struct cc_page_batch *open_batch(struct cc_page_scan *scan) {
    struct cc_page_batch *batch = &scan->lanes[scan->lane].batch;
    if (!batch->pages)
        batch->pages = cc_xmalloc(CC_FRAME_BYTES);
    return batch;
}

static uint8_t *free_page(struct cc_page_scan *scan) {
    struct cc_page_batch *batch = open_batch(scan);
    return batch->pages + batch->count * CC_PAGE_BYTES;
}

static CC_YIELDS int keep_page(struct cc_page_scan *scan, int64_t number, struct cc_err *err) {
    struct cc_page_batch *batch = open_batch(scan);
    batch->numbers[batch->count++] = (uint32_t)number;
    return batch->count == CC_FRAME_PAGES ? submit(scan, false, err) : 0;
}

static CC_YIELDS int close_partial(struct cc_page_scan *scan, struct cc_err *err) {
    int64_t number = scan->partial;
    scan->partial = -1;
    return number < 0 || is_zero(free_page(scan)) ? 0 : keep_page(scan, number, err);
}

/* The bytes lie within one page. What the archive does not have of a page is zero. */
static CC_YIELDS int take_piece(struct cc_page_scan *scan, int64_t offset, const uint8_t *bytes, size_t count,
                                struct cc_err *err) {
    int64_t number = offset / (int64_t)CC_PAGE_BYTES;
    int rc = scan->partial == number ? 0 : close_partial(scan, err);
    if (rc || (count == CC_PAGE_BYTES && is_zero(bytes)))
        return rc;
    uint8_t *page = free_page(scan);
    if (count < CC_PAGE_BYTES && scan->partial != number) {
        memset(page, 0, CC_PAGE_BYTES);
        scan->partial = number;
    }
    memcpy(page + offset % (int64_t)CC_PAGE_BYTES, bytes, count);
    return count == CC_PAGE_BYTES ? keep_page(scan, number, err) : 0;
}

void cc_page_scan_begin_file(struct cc_page_scan *scan, const char *name, const struct cc_file_layout *layout) {
    scan->file = name;
    scan->has_source = false;
    scan->layout = *layout;
    scan->segment = 0;
    scan->done = 0;
}

int cc_page_scan_write(struct cc_page_scan *scan, const void *bytes, size_t count, struct cc_err *err) {
    const uint8_t *at = bytes;
    int rc = 0;
    while (rc == 0 && count > 0) {
        cc_assert(scan->segment < scan->layout.count);
        const struct cc_segment *segment = &scan->layout.segments[scan->segment];
        int64_t offset = segment->offset + scan->done;
        size_t part = CC_PAGE_BYTES - (size_t)offset % CC_PAGE_BYTES;
        part = count < part ? count : part;
        size_t rest_of_segment = (size_t)(segment->length - scan->done);
        part = rest_of_segment < part ? rest_of_segment : part;
        rc = take_piece(scan, offset, at, part, err);
        at += part;
        count -= part;
        scan->done += (int64_t)part;
        if (scan->done == segment->length) {
            scan->segment++;
            scan->done = 0;
        }
    }
    return rc;
}

/* Whole pages are read: a hole within one reads as zeros. Two segments may share a page. */
int cc_page_scan_read_source(struct cc_page_scan *scan, const struct cc_page_source *source,
                             struct cc_pull_counts *progress, struct cc_err *err) {
    const int64_t page_bytes = CC_PAGE_BYTES;
    int64_t number = 0;
    int rc = 0;
    scan->has_source = true;
    scan->source = *source;
    for (size_t i = 0; rc == 0 && i < scan->layout.count; i++) {
        const struct cc_segment *segment = &scan->layout.segments[i];
        number = MAX(number, segment->offset / page_bytes);
        for (; rc == 0 && number * page_bytes < segment->offset + segment->length; number++) {
            rc = keep_page(scan, number, err);
            if (progress && progress->on_fetch)
                progress->on_fetch(progress, CC_PAGE_BYTES);
        }
    }
    return rc;
}

int cc_page_scan_read(struct cc_page_scan *scan, int fd, struct cc_pull_counts *progress, struct cc_err *err) {
    const struct cc_layered_extents none = {.file_bytes = scan->layout.file_bytes,
                                            .base_bytes = scan->layout.file_bytes};
    const struct cc_page_source flat = {.file = {.base = fd, .delta = -1, .extents = none}, .hashes.fd = -1};
    return cc_page_scan_read_source(scan, &flat, progress, err);
}

int cc_page_scan_end_file(struct cc_page_scan *scan, struct cc_err *err) {
    int rc = close_partial(scan, err);
    return rc ? rc : submit(scan, true, err);
}
