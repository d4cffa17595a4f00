/* The stored pages of one file of a page table, with their hashes, in ascending order. All calls block. */
#ifndef CC_OCI_PAGE_CURSOR_H
#define CC_OCI_PAGE_CURSOR_H

#include "oci/page_table.h"

#define CC_NO_PAGE UINT32_MAX

struct cc_page_cursor {
    const struct cc_page_table *table;
    struct cc_extent_reader extents;
    struct cc_extent rest; /* the rest of the current extent; its `page` is CC_NO_PAGE after the last page */
    uint32_t at, count;    /* the index of the current page in `hashes`, and the number of hashes there */
    uint8_t hashes[CC_FRAME_PAGES][CC_SHA256_BYTES];
};

/* Moves to the file's first page. A file that the table lacks has no pages. The table is borrowed. IO. */
CC_MUST_USE int cc_page_cursor_begin(struct cc_page_cursor *cursor, const struct cc_page_table *table, const char *name,
                                     struct cc_err *err);
/* Not after the last page. IO. */
CC_MUST_USE int cc_page_cursor_advance(struct cc_page_cursor *cursor, struct cc_err *err);

#endif
