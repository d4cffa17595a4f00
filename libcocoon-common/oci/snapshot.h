/* Snapshot artifacts: config blob, push from an export archive and pull into an import archive. Decisions 42 and 64.
 * Memory never depends on the size of a guest. */
#ifndef CC_OCI_SNAPSHOT_H
#define CC_OCI_SNAPSHOT_H

#include <stdbool.h>
#include <stdint.h>

#include "aio/io.h"
#include "aio/sync.h"
#include "base/arena.h"
#include "base/attributes.h"
#include "base/codec.h"
#include "base/error.h"
#include "base/strmap.h"
#include "base/time.h"
#include "oci/manifest.h"
#include "oci/pack_cache.h"
#include "oci/registry.h"
#include "oci/transfer_plan.h"

#define CC_SNAPSHOT_CONFIG_BYTES_MAX ((size_t)64 * 1024 * 1024)

/* The tag's snapshot id: GET manifest, config blob, `snapshotId`. NOT_FOUND when the tag is absent or a tombstone. */
struct cc_snapshot_identity {
    const char *snapshot_id; /* "" when the config has none */
    const char *base_image;  /* "" when not recorded */
    const char *from_node;
    struct cc_wall pushed; /* by the clock of that node; not set when not recorded */
    bool is_incremental;   /* format v3 */
    bool is_copy;          /* of a CocoonSnapshot */
};
CC_YIELDS CC_MUST_USE int cc_snapshot_identify(const struct cc_registry *registry, const char *repository,
                                               const char *tag, struct cc_arena *arena,
                                               struct cc_snapshot_identity *ret, struct cc_err *err);

struct cc_manifest;        /* oci/manifest.h */
struct cc_snapshot_config; /* oci/snapshot_config.h */
/* As cc_snapshot_identify, with all that the config blob says; texts in the arena. */
CC_YIELDS CC_MUST_USE int cc_snapshot_describe(const struct cc_registry *registry, const char *repository,
                                               const char *tag, struct cc_arena *arena,
                                               struct cc_snapshot_identity *ret, struct cc_snapshot_config *ret_config,
                                               struct cc_err *err);

/* Asked right before the tag is written, which may be hours after the push began. Its error ends the push, and the tag
 * stays what it was. */
struct cc_push_fence {
    CC_YIELDS int (*check)(void *ctx, struct cc_err *err);
    void *ctx;
};
struct cc_snapshot_push_options {
    const char *repository, *tag;
    const char *base_image;              /* NULL or "" = no annotation */
    const char *from_node;               /* same */
    const char *spool_directory;         /* 0700, on disk; whole entries, or pieces of them, are spooled there */
    bool force_blobs;                    /* send every blob without asking (decision 42's second attempt) */
    struct cc_transfer_knobs knobs;      /* zeroed: a plain v1 artifact */
    const struct cc_push_fence *fence;   /* NULL = none */
    const struct cc_strmap *annotations; /* further ones of the manifest; NULL = none */
    /* The node's document about the guest's domain list; NULL = none. It is stored in the config, because the
     * manifest is never encrypted. */
    const char *open_addresses;
};
struct cc_snapshot_push_result {
    char digest[CC_DIGEST_BYTES]; /* of the manifest that was put */
    int64_t bytes;                /* of all layers */
    int64_t uploaded_bytes;       /* v3: of the layers that were sent */
    uint32_t repacked;            /* v3: packs of the base that were given up to limit fragmentation */
};
/* Reads a tar archive from `archive`, sends every layer, then the config, then the manifest: the tag is
 * the commit point. Reading, compressing, hashing, spooling and sending overlap. `finish(ctx)` is called after the last
 * byte was read and before anything is committed: it must confirm that the exporter succeeded (its error aborts the
 * push). Does NOT read back: the caller does (decision 42).
 */
CC_YIELDS CC_MUST_USE int cc_snapshot_push(const struct cc_registry *registry,
                                           const struct cc_snapshot_push_options *options,
                                           const struct cc_reader *archive,
                                           CC_YIELDS int (*finish)(void *ctx, struct cc_err *err), void *finish_ctx,
                                           struct cc_snapshot_push_result *ret, struct cc_err *err);

/* HEAD (GET and hash when the registry sends no digest, decision 64): 0 when tag names `digest`; CONFLICT when it names
 * another; NOT_FOUND when absent. */
CC_YIELDS CC_MUST_USE int cc_snapshot_read_back(const struct cc_registry *registry, const char *repository,
                                                const char *tag, const char *digest, struct cc_err *err);

/* Asks the registry for each blob of the tag's snapshot, as cc_registry_check_blob. PROTOCOL names one that is missing
 * or of another size. */
CC_YIELDS CC_MUST_USE int cc_snapshot_check_blobs(const struct cc_registry *registry, const char *repository,
                                                  const char *tag, struct cc_err *err);

/* Bytes of the layers of a v3 snapshot, by where they came from. */
struct cc_pull_counts {
    int64_t fetched_bytes, cached_bytes;
    CC_NO_YIELD void (*on_fetch)(struct cc_pull_counts *counts, size_t bytes); /* NULL = none */
};
struct cc_snapshot_pull_options {
    const char *repository, *tag;
    const char *spool_directory; /* 0700, on disk: pieces of large files are fetched there ahead of their turn; NULL =
                                  * one after another */
    int64_t concurrency;         /* pieces at once; <= 0 = 8 */
    int64_t budget_mib;          /* what pieces under way may take on that disk, roughly; <= 0 = 4096 */
    struct cc_semaphore *gate;   /* taken once for v2, v3 or an index, before the first output byte; NULL = none
                                  */
    char *ret_digest; /* CC_DIGEST_BYTES, or NULL: of what the tag names; there before the gate and the first byte */
    /* For v3, which needs a spool: without spool_directory it is $TMPDIR or /tmp. */
    struct cc_pack_cache cache;
    struct cc_pull_counts *counts; /* NULL = none */
    struct cc_semaphore *share;    /* taken before the gate, and held as long; NULL = none */
    const char *namespace;         /* of the reader; a snapshot that is encrypted for any other is DENIED */
    bool omits_zeros;              /* the zero pages of a v3 file may become the holes of a sparse entry */
    /* Asked once the config has been read, before any file is and before the gate; its error ends the pull. NULL =
     * none. */
    CC_YIELDS int (*admit)(void *ctx, const struct cc_manifest *manifest, const struct cc_snapshot_config *config,
                           struct cc_err *err);
    void *admit_ctx;
};
/* Validates the manifest (an index leads to its child for linux/amd64) and every layer before the first output byte,
 * then streams an import archive into sink; no option but omits_zeros changes its order or bytes. Any digest or
 * size that does not match fails (PROTOCOL). NOT_FOUND: the tag is absent. */
CC_YIELDS CC_MUST_USE int cc_snapshot_pull_with(const struct cc_registry *registry,
                                                const struct cc_snapshot_pull_options *options,
                                                const struct cc_writer *sink, struct cc_err *err);
/* The same with the plainest options. */
CC_YIELDS CC_MUST_USE int cc_snapshot_pull(const struct cc_registry *registry, const char *repository, const char *tag,
                                           const struct cc_writer *sink, struct cc_err *err);

/* The disk of a cloud image: its parts in the order of their titles, streamed into sink.
 * INVALID: the manifest is none of a cloud image; PROTOCOL: no disk layer, digests or sizes that do not match. */
CC_YIELDS CC_MUST_USE int cc_cloud_image_pull(const struct cc_registry *registry, const char *repository,
                                              const struct cc_manifest *manifest, const struct cc_writer *sink,
                                              struct cc_err *err);

#endif
