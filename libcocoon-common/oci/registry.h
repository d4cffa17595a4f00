/* The registry port. Repositories are relative to the configured base (a VM name, or the repo part of an image ref).
 * "Absent" is only a 404 answer to the manifest or blob request itself (decision 4); every other failure is an error.
 * Every call but blob bodies is bounded by CC_REGISTRY_CALL_MS, retries included, and by the scope; a manifest of
 * many layers may take longer to be accepted. A patient client repeats a throttled call (oci/throttle.h). */
#ifndef CC_OCI_REGISTRY_H
#define CC_OCI_REGISTRY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "aio/io.h"
#include "base/arena.h"
#include "base/attributes.h"
#include "base/buf.h"
#include "base/codec.h"
#include "base/error.h"
#include "base/strmap.h"
#include "oci/manifest.h"

#define CC_REGISTRY_CALL_MS 45000
/* A blob transfer in which nothing moves for so long is given up (TIMEOUT); a registry that has all of a large blob may
 * take longer to say so. */
#define CC_REGISTRY_STALL_MS 300000
#define CC_REGISTRY_TOO_LARGE 413 /* err->status of an upload that no retry will get through */

struct cc_manifest_bytes {
    struct cc_buf body; /* initialised by the callee, caller cc_manifest_bytes_done */
    char media_type[128];
    char digest[CC_DIGEST_BYTES]; /* Docker-Content-Digest, or "" when the registry sent none */
};
void cc_manifest_bytes_done(struct cc_manifest_bytes *manifest);

struct cc_registry_ops {
    /* reference: a tag, or a digest (contains ':'). HEAD: *ret_present; ret_digest (CC_DIGEST_BYTES, may be NULL) ""
     * when the registry sent none; *ret_bytes (may be NULL) the manifest's size, -1 when it sent none. */
    CC_YIELDS int (*has_manifest)(void *ctx, const char *repository, const char *reference, bool *ret_present,
                                  char *ret_digest, int64_t *ret_bytes, struct cc_err *err);
    /* NOT_FOUND when absent. */
    CC_YIELDS int (*get_manifest)(void *ctx, const char *repository, const char *reference,
                                  struct cc_manifest_bytes *ret, struct cc_err *err);
    /* err->reason holds the registry's error code (MANIFEST_BLOB_UNKNOWN, ...). */
    CC_YIELDS int (*put_manifest)(void *ctx, const char *repository, const char *reference, const char *media_type,
                                  const void *bytes, size_t count, struct cc_err *err);
    /* One DELETE of a tag or digest, no fallback: 404 is success. UNSUPPORTED: 400/405 as decisions 'Deleting a tag' 2.
     */
    CC_YIELDS int (*delete_manifest)(void *ctx, const char *repository, const char *reference, struct cc_err *err);
    /* All pages. A repository without tags or unknown: empty list. */
    CC_YIELDS int (*list_tags)(void *ctx, const char *repository, struct cc_arena *arena, struct cc_strlist *ret,
                               struct cc_err *err);
    /* Here and below, a blob is present or mounted only if its first byte can be read (oci/blob_probe.h). */
    CC_YIELDS int (*has_blob)(void *ctx, const char *repository, const char *digest, bool *ret_present,
                              struct cc_err *err);
    /* Sends `size` bytes from `body`. force: without asking first. rewind(ctx) lets a retry start again; NULL =
     * no retry once bytes were read. */
    CC_YIELDS int (*put_blob)(void *ctx, const char *repository, const char *digest, int64_t size,
                              const struct cc_reader *body, int (*rewind)(void *ctx), bool force, struct cc_err *err);
    /* Sends `size` bytes whose digest is known only behind them: digest(body->ctx) is asked once they are sent. It does
     * not look whether the blob is there, and there is no retry. An error of body is given back as it is. NULL: the
     * registry port cannot do this. */
    CC_YIELDS int (*stream_blob)(void *ctx, const char *repository, int64_t size, const struct cc_reader *body,
                                 const char *(*digest)(void *ctx), struct cc_err *err);
    /* Streams the blob into sink; digest and exact size (-1 = unknown) are verified: PROTOCOL when they do not match.
     */
    CC_YIELDS int (*get_blob)(void *ctx, const char *repository, const char *digest, int64_t size,
                              const struct cc_writer *sink, struct cc_err *err);
    /* *ret_bytes is -1 when the registry sent no size. NOT_FOUND when absent. NULL: has_blob is used instead. */
    CC_YIELDS int (*stat_blob)(void *ctx, const char *repository, const char *digest, int64_t *ret_bytes,
                               struct cc_err *err);
    /* Makes a blob of repository `from` one of this repository too. A refusal is no error. NULL: always refused. */
    CC_YIELDS int (*mount_blob)(void *ctx, const char *repository, const char *digest, const char *from,
                                bool *ret_mounted, struct cc_err *err);
    /* The most layers that a manifest may have, as far as is known now; 0, or NULL: no limit. */
    CC_NO_YIELD uint32_t (*layer_limit)(void *ctx);
    /* mount_blob without the read of the first byte, for a caller that checks the blob afterwards. NULL: mount_blob. */
    CC_YIELDS int (*mount_blob_unchecked)(void *ctx, const char *repository, const char *digest, const char *from,
                                          bool *ret_mounted, struct cc_err *err);
    /* get_blob that verifies only the size, for a caller that verifies the bytes it uses. NULL: get_blob. */
    CC_YIELDS int (*get_blob_unchecked)(void *ctx, const char *repository, const char *digest, int64_t size,
                                        const struct cc_writer *sink, struct cc_err *err);
    /* *ret: a client without a login, which asks for an anonymous token where there are tokens, gets the manifest with
     * that digest at the tag. A refusal or a 404 is no error. NULL only in a port that oci/exposure.h never gets. */
    CC_YIELDS int (*is_public)(void *ctx, const char *repository, const char *tag, const char *digest, bool *ret,
                               struct cc_err *err);
};
struct cc_registry {
    const struct cc_registry_ops *ops;
    void *ctx;
    const struct cc_key_source *keys; /* for reading encrypted snapshots (oci/encryption.h); borrowed, NULL = none */
};

/* --- what callers use ------------------------------------------------------------------------------------------ */

/* HEAD, and a tombstone reads as absent (decision 63; its deletion is finished on the way). */
CC_YIELDS CC_MUST_USE int cc_registry_has_tag(const struct cc_registry *registry, const char *repository,
                                              const char *tag, bool *ret_present, struct cc_err *err);
/* The image recorded on the tag's manifest (annotation cocoonstack.snapshot.baseimage): *ret_found false = tag absent;
 * *ret_image "" = not recorded. Unparsable manifest: PROTOCOL. */
CC_YIELDS CC_MUST_USE int cc_registry_base_image(const struct cc_registry *registry, const char *repository,
                                                 const char *tag, struct cc_arena *arena, bool *ret_found,
                                                 const char **ret_image, struct cc_err *err);
/* The same with all annotations of the manifest, in the arena; none when the tag is absent. */
CC_YIELDS CC_MUST_USE int cc_registry_annotations(const struct cc_registry *registry, const char *repository,
                                                  const char *tag, struct cc_arena *arena, bool *ret_found,
                                                  struct cc_strmap *ret, struct cc_err *err);
/* The same with the digest of the manifest (CC_DIGEST_BYTES; may be NULL), which is left alone when it is absent. */
CC_YIELDS CC_MUST_USE int cc_registry_describe(const struct cc_registry *registry, const char *repository,
                                               const char *reference, struct cc_arena *arena, bool *ret_found,
                                               struct cc_strmap *ret, char *ret_digest, struct cc_err *err);
/* The whole procedure of decisions 'Deleting a tag'. Absent = success. Never removes another tag. */
CC_YIELDS CC_MUST_USE int cc_registry_delete_tag(const struct cc_registry *registry, const char *repository,
                                                 const char *tag, struct cc_err *err);
/* Probe, then delete when present: the form that never creates an empty repository. *ret_was_present may be NULL. */
CC_YIELDS CC_MUST_USE int cc_registry_delete_tag_if_present(const struct cc_registry *registry, const char *repository,
                                                            const char *tag, bool *ret_was_present, struct cc_err *err);
/* PROTOCOL also stands for a response that was cut or garbled. These two mark and recognise an error that says, by a
 * whole response, that a snapshot cannot be used, so that no retry helps. cc_snapshot_unusable returns code; err may be
 * NULL. */
int cc_snapshot_unusable(struct cc_err *err, int code);
bool cc_snapshot_is_unusable(int rc, const struct cc_err *err);
/* Reads one byte of it at most. PROTOCOL, naming the blob and marked as unusable, when it is missing or of another
 * size; PROTOCOL without that mark when it is reported but cannot be read. */
CC_YIELDS CC_MUST_USE int cc_registry_check_blob(const struct cc_registry *registry, const char *repository,
                                                 const char *digest, int64_t size, struct cc_err *err);
/* mount_blob_unchecked, or what the port has in its place. */
CC_YIELDS CC_MUST_USE int cc_registry_mount(const struct cc_registry *registry, const char *repository,
                                            const char *digest, const char *from, bool *ret_mounted,
                                            struct cc_err *err);
/* A small blob whole (limit bounds it); `into` initialised by the caller. */
CC_YIELDS CC_MUST_USE int cc_registry_read_blob(const struct cc_registry *registry, const char *repository,
                                                const char *digest, int64_t size, struct cc_buf *into,
                                                struct cc_err *err);

#endif
