/* Gets the pages of a batch, and their hashes, from a file of a local snapshot. A page of the file's base is not read
 * if oci/base_hashes.h confirms that the registry has it at that position. */
#ifndef CC_OCI_PAGE_SOURCE_H
#define CC_OCI_PAGE_SOURCE_H

#include "oci/base_hashes.h"
#include "oci/layered_file.h"
#include "oci/page_scan.h"

struct cc_page_source {
    struct cc_layered_file file;
    struct cc_base_hashes hashes;
};

/* Takes the batch's file, count and numbers. Drops the pages that are zero, and sets the rest of the batch. hasher may
 * be NULL. Blocks; several threads may call it at once. IO. */
CC_MUST_USE int cc_page_source_fill(const struct cc_page_source *source, const struct cc_page_hasher *hasher,
                                    struct cc_page_batch *batch, struct cc_err *err);

/* cc_page_scan_read for a source, whose descriptors and extents are borrowed for as long as that function's fd. */
CC_YIELDS CC_MUST_USE int cc_page_scan_read_source(struct cc_page_scan *scan, const struct cc_page_source *source,
                                                   struct cc_pull_counts *progress, struct cc_err *err);

#endif
