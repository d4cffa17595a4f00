/* Cuts the bodies of an archive's files into pages, drops those that are zero, and hashes the others on all threads of
 * the worker pool. */
#ifndef CC_OCI_PAGE_SCAN_H
#define CC_OCI_PAGE_SCAN_H

#include "oci/page_format.h"
#include "oci/page_job.h"

/* Pages of one file in ascending order. */
struct cc_page_batch {
    const char *file;
    bool is_last; /* of its file; every file has one, which may be empty */
    uint32_t count;
    uint32_t numbers[CC_FRAME_PAGES];
    uint8_t hashes[CC_FRAME_PAGES][CC_SHA256_BYTES];
    uint8_t *pages;
    bool is_pending; /* not yet given to the receiver */
    struct cc_page_job job;
};
/* Gets the batches in order, borrowed for the call. Its error ends the scan. */
typedef CC_YIELDS int (*cc_page_batch_fn)(void *ctx, const struct cc_page_batch *batch, struct cc_err *err);

struct cc_page_scan;
struct cc_page_scan *cc_page_scan_new(cc_page_batch_fn receiver, void *ctx);
CC_YIELDS void cc_page_scan_free(struct cc_page_scan *scan); /* NULL is fine */
CC_DEFINE_CLEANUP(struct cc_page_scan, cc_page_scan_free)
/* name is borrowed until cc_page_scan_finish, the layout's segments until cc_page_scan_end_file. */
void cc_page_scan_begin_file(struct cc_page_scan *scan, const char *name, const struct cc_file_layout *layout);
/* The next bytes of the body, which has exactly as many as the layout. */
CC_YIELDS CC_MUST_USE int cc_page_scan_write(struct cc_page_scan *scan, const void *bytes, size_t count,
                                             struct cc_err *err);
CC_YIELDS CC_MUST_USE int cc_page_scan_end_file(struct cc_page_scan *scan, struct cc_err *err);
/* Hands over the batches that are left. */
CC_YIELDS CC_MUST_USE int cc_page_scan_finish(struct cc_page_scan *scan, struct cc_err *err);

#endif
