/* Reduces the pull of a v3 snapshot to the pages that differ from a draft, which is an earlier import on this host.
 *
 * A memory or disk file that is mostly unchanged becomes two entries of the archive, NAME.delta and NAME.extents
 * (oci/layered_file.h), whose base is the draft's file. Every other file stays whole. */
#ifndef CC_OCI_PAGE_PATCH_H
#define CC_OCI_PAGE_PATCH_H

#include "oci/page_table.h"
#include "oci/snapshot_internal.h"

#define CC_PATCH_EXTENTS_MAX ((size_t)1 << 18) /* of one file; a file with more changed ranges stays whole */

/* Replaces the map of `table` and the files of `plan`, which must both be those of cc_page_pull_open. A page is left
 * out only if the draft has a page with the same hash at the same position. The new files are in the arena.
 * PROTOCOL if a file's hashes do not give its digest; IO, CANCELED. After an error the table can only be freed. */
CC_YIELDS CC_MUST_USE int cc_page_patch_plan(struct cc_page_table *table, const struct cc_page_table *draft,
                                             const char *spool_directory, struct cc_pull_plan *plan,
                                             struct cc_arena *arena, struct cc_err *err);

#endif
