/* Incremental snapshots, format v3 (docs/internals/snapshots.md): a push uploads only the pages that differ from a
 * base. cc_snapshot_pull_with reads the result. Memory does not depend on the size of a guest. */
#ifndef CC_OCI_PAGES_H
#define CC_OCI_PAGES_H

#include "oci/page_table.h"
#include "oci/snapshot.h"

/* --- bases: manifests that keep packs in the registry for the next push ------------------------------------------- */

enum cc_base_tag_kind {
    CC_BASE_TAG_ABSENT, /* also a tombstone, or what is not a manifest */
    CC_BASE_TAG_BASE,
    CC_BASE_TAG_OTHER, /* somebody's own artifact, which must stay */
};
struct cc_base_tag {
    enum cc_base_tag_kind kind;
    struct cc_manifest *manifest; /* NULL when absent */
    char digest[CC_DIGEST_BYTES];
};
/* An error means unknown. The caller calls cc_base_tag_done in any case. */
CC_YIELDS CC_MUST_USE int cc_base_tag_read(const struct cc_registry *registry, const char *repository, const char *tag,
                                           struct cc_base_tag *ret, struct cc_err *err);
void cc_base_tag_done(struct cc_base_tag *tag);
/* Writes a base with the layers and annotations of the v3 snapshot `digest` of the same repository. UNSUPPORTED for
 * another format. */
CC_YIELDS CC_MUST_USE int cc_base_tag_write(const struct cc_registry *registry, const char *repository, const char *tag,
                                            const char *digest, struct cc_err *err);
/* The reverse of that: moves the manifest of a base to *ret, as a snapshot. ret_digest is the `digest` of the write, if
 * the base came from one. *ret is the caller's, also after an error, and NULL for a tag of another kind. */
CC_MUST_USE int cc_base_tag_take_snapshot(struct cc_base_tag *tag, struct cc_manifest **ret,
                                          char ret_digest[CC_DIGEST_BYTES], struct cc_err *err);
/* Deletes the manifest of a base whose tag was overwritten, unless another tag needs it. */
CC_YIELDS CC_MUST_USE int cc_base_tag_release(const struct cc_registry *registry, const char *repository,
                                              const struct cc_base_tag *replaced, struct cc_err *err);

enum cc_base_check {
    CC_BASE_CHECK_CONTENT,  /* every pack is read back and hashed */
    CC_BASE_CHECK_SIZE,     /* for a base that was just pushed: packs must be there, with their size */
    CC_BASE_CHECK_DEFERRED, /* as CONTENT, but as SIZE for trusted packs, which the caller reads back later */
    CC_BASE_CHECK_DAILY,    /* as CONTENT, but as SIZE for packs that are trusted in the target repository */
};
struct cc_base_options {
    const char *repository; /* of the manifest */
    const char *target;     /* the repository of the push; packs are mounted into it when it is another one */
    const char *spool_directory;
    struct cc_pack_cache cache;
    enum cc_base_check check;
    struct cc_pull_counts *counts;    /* may be NULL; grows while packs are read */
    struct cc_checked_packs *checked; /* oci/pack_check.h; may be NULL. It learns of each pack that is read */
    bool *has_skipped;                /* required for DEFERRED; set to true when a pack is not read */
};
/* Loads a base and checks its packs in the target. One that is missing, damaged or not mounted is left out, and counted
 * in *ret_left_out. Any error means: push without a base. *ret is for cc_pages_push or cc_page_table_free. */
CC_YIELDS CC_MUST_USE int cc_base_open(const struct cc_registry *registry, const struct cc_manifest *manifest,
                                       const struct cc_base_options *options, struct cc_page_table **ret,
                                       uint32_t *ret_left_out, struct cc_err *err);

/* --- push --------------------------------------------------------------------------------------------------------- */

/* An export archive that can be read more than once. */
struct cc_archive_source {
    CC_YIELDS int (*open)(void *ctx, struct cc_reader *ret, struct cc_err *err);
    /* After each successful open. rc: how the reading ended. Returns rc, or else the exporter's verdict. */
    CC_YIELDS int (*close)(void *ctx, int rc, struct cc_err *err);
    void *ctx;
};
struct cc_pages_push_options {
    struct cc_snapshot_push_options snapshot; /* knobs and force_blobs are not used */
    struct cc_pack_cache cache;
    bool as_base;       /* the tag gets a base instead of a snapshot */
    int64_t pack_bytes; /* of a new pack, roughly; 0 = 16 MiB, and more for large guests */
    /* Encrypts all that is uploaded; plain packs of the base stay plain. NULL: plain, without an encrypted base. */
    const struct cc_snapshot_key *key;
    /* The runtime's store of snapshots; NULL = none. If it has the archive's files (oci/stored_files.h), only the
     * envelope is read from the archive, which is later closed with CANCELED. */
    const char *store_directory;
    struct cc_pull_counts *store_progress; /* its on_fetch hears of the bytes read there; NULL = none */
    int64_t blob_bytes_max;                /* as in cc_pack_target */
    /* Outdated packs stay for the next push to replace, unless the limits of generations or of layers forbid that. */
    bool defers_repack;
    /* Called before each batch of pages is compared. It may wait, and its error ends the push. NULL = none. */
    const struct cc_push_fence *pace;
};
/* Uploads what take_base (NULL = none) lacks, writes the manifest, then checks that the registry has every blob of it.
 * The archive is read a second time when too much of the base turns out to be outdated. Does not read the tag back.
 * It is also read again to merge packs that exceed the registry's layer limit. If even full packs would, the snapshot
 * is pushed as v2, and a base or an encrypted one fails with LIMIT. err->reason is MANIFEST_BLOB_UNKNOWN when a blob is
 * missing: the tag may then be written, and the caller must push again without a base. */
CC_YIELDS CC_MUST_USE int cc_pages_push(const struct cc_registry *registry, const struct cc_pages_push_options *options,
                                        const struct cc_archive_source *archive, struct cc_page_table *take_base,
                                        struct cc_snapshot_push_result *ret, struct cc_err *err);

/* cc_pages_push of a snapshot that is in the registry, in any format and without a local copy. source->counts->on_fetch
 * hears of each part of its archive. */
CC_YIELDS CC_MUST_USE int cc_pages_convert(const struct cc_registry *registry,
                                           const struct cc_snapshot_pull_options *source,
                                           const struct cc_pages_push_options *options, struct cc_page_table *take_base,
                                           struct cc_snapshot_push_result *ret, struct cc_err *err);

#endif
