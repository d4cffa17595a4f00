/* Fills a page table from the registry. Errors name the blob; a missing one is PROTOCOL, since its manifest is there.
 */
#ifndef CC_OCI_PAGE_FETCH_H
#define CC_OCI_PAGE_FETCH_H

#include "oci/page_table.h"

#define CC_PAGE_FETCHES_AT_ONCE 4  /* of packs */
#define CC_INDEX_FETCHES_AT_ONCE 8 /* which are small, and mostly wait for the round trip */

struct cc_page_source {
    const struct cc_registry *registry;
    const char *repository, *spool_directory;
    struct cc_pack_cache cache;
    struct cc_pull_counts *counts; /* may be NULL */
};

/* Streams a blob into sink, and counts it. */
CC_YIELDS CC_MUST_USE int cc_page_fetch_blob(const struct cc_page_source *source, const char *digest, int64_t bytes,
                                             const struct cc_writer *sink, struct cc_err *err);
/* The same without the pack's digest, for a reader that verifies each page. It does not count as a read-back. */
CC_YIELDS CC_MUST_USE int cc_page_fetch_pack(const struct cc_page_source *source, const struct cc_pack *pack,
                                             const struct cc_writer *sink, struct cc_err *err);
/* From the cache, or else from the registry. Makes the pack usable. */
CC_YIELDS CC_MUST_USE int cc_page_fetch_index(const struct cc_page_source *source, const struct cc_page_table *table,
                                              struct cc_pack *pack, struct cc_err *err);
/* After the indexes: live_bytes counts usable packs only. */
CC_YIELDS CC_MUST_USE int cc_page_fetch_map(const struct cc_page_source *source, const struct cc_descriptor *layer,
                                            struct cc_page_table *table, struct cc_err *err);
/* Calls fn for each pack of the table, CC_INDEX_FETCHES_AT_ONCE at a time. The first error cancels the other calls. */
typedef CC_YIELDS int (*cc_pack_fn)(const void *ctx, struct cc_pack *pack, struct cc_err *err);
CC_YIELDS CC_MUST_USE int cc_page_table_for_each(struct cc_page_table *table, cc_pack_fn fn, const void *ctx,
                                                 struct cc_err *err);

#endif
