/* Shared by the files that pull snapshots: documents (tag to config), plan (what to fetch, checked whole before the
 * first output byte) and prefetch (pieces ahead of their turn). */
#ifndef CC_OCI_SNAPSHOT_INTERNAL_H
#define CC_OCI_SNAPSHOT_INTERNAL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "aio/fiber.h"
#include "aio/io.h"
#include "aio/sync.h"
#include "oci/snapshot.h"
#include "oci/snapshot_config.h"
#include "oci/spool.h"

/* --- snapshot_documents.c ------------------------------------------------------------------------------------------
 */

/* The manifest of a snapshot, that of an index's child included; NOT_FOUND also for a tombstone. ret_digest: of what
 * the tag itself names, CC_DIGEST_BYTES, may be NULL. */
CC_YIELDS CC_MUST_USE int cc_snapshot_fetch_manifest(const struct cc_registry *registry, const char *repository,
                                                     const char *tag, bool *ret_is_index, char *ret_digest,
                                                     struct cc_manifest **ret, struct cc_err *err);
CC_YIELDS CC_MUST_USE int cc_snapshot_fetch_config(const struct cc_registry *registry, const char *repository,
                                                   const struct cc_descriptor *descriptor, struct cc_arena *arena,
                                                   struct cc_snapshot_config *ret, struct cc_err *err);
/* The same, and decrypted with the registry's keys if the manifest is encrypted. */
CC_YIELDS CC_MUST_USE int cc_snapshot_open_config(const struct cc_registry *registry, const char *repository,
                                                  const struct cc_manifest *manifest, struct cc_arena *arena,
                                                  struct cc_snapshot_config *ret, struct cc_err *err);
/* cc_snapshot_check_blobs for a manifest at hand. */
CC_YIELDS CC_MUST_USE int cc_manifest_check_blobs(const struct cc_registry *registry, const char *repository,
                                                  const struct cc_manifest *manifest, struct cc_err *err);

/* --- snapshot_plan.c (pure) ----------------------------------------------------------------------------------------
 */

struct cc_pull_piece {
    const char *digest;
    int64_t size; /* as stored */
};
/* One entry of the import archive. Texts belong to manifest and config. */
struct cc_pull_file {
    const char *name;
    uint32_t mode;
    const char *sparse_map;
    int64_t sparse_size;
    int64_t size; /* of the entry's body */
    bool is_compressed;
    const struct cc_pull_piece *pieces; /* their contents, one after another, are the body (or its zstd form) */
    size_t piece_count;
    const char *content; /* the body itself, which then replaces pieces or pages; NULL = none */
};
struct cc_pull_plan {
    struct cc_pull_file *files; /* in output order; in the arena */
    size_t file_count;
    int64_t in_bytes, out_bytes; /* for cc_prefetch_window */
};
/* Every layer is checked: PROTOCOL, LIMIT. */
CC_MUST_USE int cc_pull_plan_make(const struct cc_manifest *manifest, const struct cc_snapshot_config *config,
                                  struct cc_arena *arena, struct cc_pull_plan *ret, struct cc_err *err);

/* --- snapshot_pull.c and page_pull.c: pulls for the runtime's store ----------------------------------------------- */

struct cc_checked_packs;
struct cc_page_table;
struct cc_page_pull;
/* All are borrowed, and each may be NULL. */
struct cc_store_pull {
    const struct cc_manifest *manifest; /* of format v3, in place of the one that options->tag names */
    /* The archive has only what differs from these pages (oci/page_patch.h), and the config that options->admit gets
     * lists the space that the import may take on the disk. UNSUPPORTED for a snapshot that is not v3. */
    const struct cc_page_table *draft;
    struct cc_checked_packs *checked; /* learns of the packs that were read whole from the registry */
    struct cc_page_table **ret_pages; /* needs `manifest`; lists the pages that were pulled, and the caller frees it */
};
/* Like cc_snapshot_pull_with, for an archive that goes straight to an import. For v3, its envelope has the digests of
 * the memory and the disk (oci/base_hashes.h). */
CC_YIELDS CC_MUST_USE int cc_snapshot_pull_to_store(const struct cc_registry *registry,
                                                    const struct cc_snapshot_pull_options *options,
                                                    const struct cc_store_pull *store, const struct cc_writer *sink,
                                                    struct cc_err *err);
/* The field of an envelope in which a pull gives the import each file's digest, as cc_digest_format writes it. */
#define CC_ENVELOPE_FILE_DIGESTS "file_digests"
/* cc_snapshot_envelope_encode with those digests, by the files' names. */
void cc_snapshot_envelope_encode_with(const struct cc_snapshot_config *config, const struct cc_strmap *file_digests,
                                      struct cc_buf *into);
/* Returns the pull's page table, borrowed. The caller may replace its map until the first file's body is written. */
struct cc_page_table *cc_page_pull_table(const struct cc_page_pull *pull);
/* Frees the pull, and gives the caller its table. */
CC_YIELDS struct cc_page_table *cc_page_pull_end(struct cc_page_pull *pull);

/* --- snapshot_prefetch.c -------------------------------------------------------------------------------------------
 */

struct cc_prefetch_slot {
    struct cc_prefetch *prefetch;
    const struct cc_pull_piece *piece;
    struct cc_fiber *fiber; /* NULL = free */
    struct cc_spool spool;
    bool is_fetched;      /* the fiber has ended, well or not */
    bool is_spool_broken; /* the failure is our disk's, not the registry's */
    int rc;
    struct cc_err err;
};
/* Fetches pieces of one file into spools ahead of their turn. Its address must not change. */
struct cc_prefetch {
    const struct cc_registry *registry;
    const char *repository, *spool_directory;
    const struct cc_pull_file *file;
    struct cc_prefetch_slot *slots;
    size_t window;       /* slots */
    size_t started;      /* the first piece that nothing was begun for */
    int64_t ahead_bytes; /* of pieces begun, whose turn has not come */
    bool wire_keeps_up;  /* the last piece waited for the sink or its digest rather than for the wire */
    int64_t sink_ns;     /* in the sink, of the present piece */
    const struct cc_writer *sink;
};
/* Pieces ahead of their turn take at most so much disk, but for a single larger one. */
#define CC_PREFETCH_AHEAD_BYTES_MAX INT64_C(268435456)
void cc_prefetch_init(struct cc_prefetch *prefetch, const struct cc_registry *registry, const char *repository,
                      const char *spool_directory, const struct cc_pull_file *file, size_t window);
/* Pieces are asked for in order, each once: gives the content to sink while the next ones are fetched. A spool that
 * fails (a full disk) is no error: such a piece comes straight from the registry, at its turn. */
CC_YIELDS CC_MUST_USE int cc_prefetch_take(struct cc_prefetch *prefetch, size_t piece, const struct cc_writer *sink,
                                           struct cc_err *err);
/* Cancels what is under way and waits for it: no spool is left. */
CC_YIELDS void cc_prefetch_done(struct cc_prefetch *prefetch);

#endif
