/* Compares the pages of a snapshot with those of a table, position by position, and writes the snapshot's map. All
 * calls but new and free block: they run on the worker pool, one at a time. */
#ifndef CC_OCI_PAGE_DIFF_H
#define CC_OCI_PAGE_DIFF_H

#include "oci/page_scan.h"
#include "oci/page_table.h"

struct cc_page_diff;
/* The table is borrowed. Packs may be added to it between calls. */
CC_MUST_USE int cc_page_diff_new(struct cc_page_table *table, const char *spool_directory, struct cc_page_diff **ret,
                                 struct cc_err *err);
void cc_page_diff_free(struct cc_page_diff *diff); /* NULL is fine */
CC_DEFINE_CLEANUP(struct cc_page_diff, cc_page_diff_free)
/* ret_is_new[i]: no usable pack has page i of the batch. The caller puts those pages, in order, into new packs. */
CC_MUST_USE int cc_page_diff_take(struct cc_page_diff *diff, const struct cc_page_batch *batch,
                                  bool ret_is_new[CC_FRAME_PAGES], struct cc_err *err);
/* Once the new packs are in the table: it gets the new map, and loses the packs that this map does not use. */
CC_MUST_USE int cc_page_diff_commit(struct cc_page_diff *diff, struct cc_err *err);

#endif
