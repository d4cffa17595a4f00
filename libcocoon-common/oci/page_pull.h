/* The files of a v3 snapshot, put together from its packs. Every page is checked against its hash, and every file
 * against its digest. */
#ifndef CC_OCI_PAGE_PULL_H
#define CC_OCI_PAGE_PULL_H

#include "oci/page_fetch.h"
#include "oci/snapshot_internal.h"

struct cc_page_pull;
/* Fetches and checks the indexes and the map. *ret_plan lists the files, without pieces, in the arena. source's texts
 * and config are borrowed until cc_page_pull_free. PROTOCOL and LIMIT name the blob. */
CC_YIELDS CC_MUST_USE int cc_page_pull_open(const struct cc_page_source *source, const struct cc_manifest *manifest,
                                            const struct cc_snapshot_config *config, struct cc_arena *arena,
                                            struct cc_pull_plan *ret_plan, struct cc_page_pull **ret,
                                            struct cc_err *err);
CC_YIELDS void cc_page_pull_free(struct cc_page_pull *pull); /* NULL is fine */
CC_DEFINE_CLEANUP(struct cc_page_pull, cc_page_pull_free)
/* cc_page_holes_find for each file of the plan. Before the first body. */
CC_YIELDS CC_MUST_USE int cc_page_pull_omit_zeros(const struct cc_page_pull *pull, struct cc_pull_plan *plan,
                                                  struct cc_arena *arena, struct cc_err *err);
/* Writes the body of the file's tar entry. Each file of the plan once, in order, and none after an error. */
CC_YIELDS CC_MUST_USE int cc_page_pull_body(struct cc_page_pull *pull, const struct cc_pull_file *file,
                                            const struct cc_writer *sink, struct cc_err *err);
/* After the last body: tells `checked` (NULL = none) of each pack whose pages all came from the registry. */
void cc_page_pull_record_packs(const struct cc_page_pull *pull, struct cc_checked_packs *checked);

#endif
