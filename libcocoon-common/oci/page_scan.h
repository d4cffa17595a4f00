/* Cuts the bodies of an archive's files into pages, drops those that are zero, and hashes the others on all threads of
 * the worker pool. */
#ifndef CC_OCI_PAGE_SCAN_H
#define CC_OCI_PAGE_SCAN_H

#include "oci/page_hasher.h"

/* Gets the batches in order, borrowed for the call. Its error ends the scan. */
typedef CC_YIELDS int (*cc_page_batch_fn)(void *ctx, const struct cc_page_batch *batch, struct cc_err *err);

struct cc_page_scan;
/* hasher is borrowed until cc_page_scan_free. NULL: every page is hashed. */
struct cc_page_scan *cc_page_scan_new(const struct cc_page_hasher *hasher, cc_page_batch_fn receiver, void *ctx);
CC_YIELDS void cc_page_scan_free(struct cc_page_scan *scan); /* NULL is fine */
CC_DEFINE_CLEANUP(struct cc_page_scan, cc_page_scan_free)
/* name is borrowed until cc_page_scan_finish, the layout's segments until cc_page_scan_end_file. */
void cc_page_scan_begin_file(struct cc_page_scan *scan, const char *name, const struct cc_file_layout *layout);
/* The next bytes of the body, which has exactly as many as the layout. */
CC_YIELDS CC_MUST_USE int cc_page_scan_write(struct cc_page_scan *scan, const void *bytes, size_t count,
                                             struct cc_err *err);
/* In place of all writes: the workers read the body from the file itself. fd is borrowed until cc_page_scan_finish has
 * succeeded, or else until cc_page_scan_free. progress (NULL = none): its on_fetch hears of the bytes. IO. */
CC_YIELDS CC_MUST_USE int cc_page_scan_read(struct cc_page_scan *scan, int fd, struct cc_pull_counts *progress,
                                            struct cc_err *err);
CC_YIELDS CC_MUST_USE int cc_page_scan_end_file(struct cc_page_scan *scan, struct cc_err *err);
/* Hands over the batches that are left. */
CC_YIELDS CC_MUST_USE int cc_page_scan_finish(struct cc_page_scan *scan, struct cc_err *err);

#endif
