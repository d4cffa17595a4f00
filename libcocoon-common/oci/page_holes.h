/* Leaves a file's zero pages out of its tar entry. The CLI turns them into holes anyway, but only after it has read
 * them, one page at a time. */
#ifndef CC_OCI_PAGE_HOLES_H
#define CC_OCI_PAGE_HOLES_H

#include "oci/page_table.h"
#include "oci/snapshot_internal.h"

/* Gives `file`, which is in the table, a sparse map in the arena. A file that has one already, or whose zero pages are
 * too scattered for a map, stays as it is. The extracted file is the same either way. IO, CANCELED. */
CC_YIELDS CC_MUST_USE int cc_page_holes_find(const struct cc_page_table *table, struct cc_pull_file *file,
                                             struct cc_arena *arena, struct cc_err *err);

#endif
