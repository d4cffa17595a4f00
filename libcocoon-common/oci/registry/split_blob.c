#include "oci/split_blob.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "aio/sync.h"
#include "base/alloc.h"
#include "base/text.h"

#define CHUNK_BYTES ((size_t)1 << 20)
#define CHECKS_AT_ONCE 8

struct hash_job {
    struct cc_sha256 *whole, *part; /* part may be NULL */
    const void *bytes;
    size_t count;
};

static int hash_chunk(void *arg, struct cc_err *err CC_UNUSED) {
    const struct hash_job *job = arg;

    cc_sha256_update(job->whole, job->bytes, job->count);
    if (job->part)
        cc_sha256_update(job->part, job->bytes, job->count);
    return 0;
}

static void finish_hash(struct cc_sha256 *hash, char ret[CC_DIGEST_BYTES]) {
    uint8_t sum[CC_SHA256_BYTES];

    cc_sha256_final(hash, sum);
    cc_digest_format(sum, ret);
}

/* --- writing ------------------------------------------------------------------------------------------------------ */

struct upload {
    const struct cc_registry *registry;
    const char *repository;
    const struct cc_blob_source *source;
    int64_t begin, offset, end; /* of the blob that is being sent */
    int64_t refused_bytes;      /* the size of the last blob that may have been too large; 0 = none */
};

CC_YIELDS static int read_range(void *ctx, void *bytes, size_t capacity, size_t *ret_count, struct cc_err *err) {
    struct upload *upload = ctx;
    int64_t offset = upload->offset;

    *ret_count = MIN(capacity, (size_t)(upload->end - offset));
    upload->offset += (int64_t)*ret_count;
    return *ret_count == 0 ? 0 : upload->source->read(upload->source->ctx, offset, bytes, *ret_count, err);
}

static int rewind_range(void *ctx) {
    struct upload *upload = ctx;

    upload->offset = upload->begin;
    return 0;
}

/* Quay gives 400 for a layer beyond its limit. GHCR and proxies also limit the time of an upload, and may end it in any
 * way, so most failures of a very large blob count. */
static bool may_be_too_large(int rc, const struct cc_err *err, int64_t bytes) {
    if (rc == 0 || rc == CC_CANCELED || rc == CC_THROTTLED || rc == CC_IO)
        return false;
    return bytes > CC_PART_BYTES_MAX || err->status == CC_REGISTRY_TOO_LARGE ||
           cc_text_equal(err->reason, "BLOB_UPLOAD_INVALID") || cc_text_equal(err->reason, "SIZE_INVALID");
}

CC_YIELDS static int put_range(struct upload *upload, const char *digest, int64_t begin, int64_t bytes,
                               struct cc_err *err) {
    upload->begin = upload->offset = begin;
    upload->end = begin + bytes;
    int rc = upload->registry->ops->put_blob(upload->registry->ctx, upload->repository, digest, bytes,
                                             &(struct cc_reader){read_range, upload}, rewind_range, true, err);

    if (may_be_too_large(rc, err, bytes))
        upload->refused_bytes = bytes;
    return rc;
}

CC_YIELDS static int hash_part(const struct cc_blob_source *source, int64_t begin, struct cc_sha256 *whole,
                               struct cc_blob_part *part, struct cc_err *err) {
    struct cc_sha256 *hash cc_cleanup(cc_sha256_free_p) = cc_sha256_new();
    char *chunk cc_cleanup(cc_free_p) = cc_xmalloc(CHUNK_BYTES);

    for (int64_t done = 0; done < part->bytes; done += (int64_t)CHUNK_BYTES) {
        struct hash_job job = {whole, hash, chunk, MIN(CHUNK_BYTES, (size_t)(part->bytes - done))};
        int rc = source->read(source->ctx, begin + done, chunk, job.count, err);

        if (rc == 0)
            rc = cc_work(hash_chunk, &job, err);
        if (rc != 0)
            return rc;
    }
    finish_hash(hash, part->digest);
    return 0;
}

/* The registry verifies only each part, so the digest of the whole is verified here. */
CC_YIELDS static int put_parts(struct upload *upload, int64_t part_bytes, const struct cc_blob_parts *parts,
                               struct cc_err *err) {
    const struct cc_blob_source *source = upload->source;
    struct cc_sha256 *whole cc_cleanup(cc_sha256_free_p) = cc_sha256_new();
    char digest[CC_DIGEST_BYTES];

    for (size_t i = 0; i < parts->count; i++) {
        struct cc_blob_part *part = &parts->items[i];
        int64_t begin = (int64_t)i * part_bytes;

        part->bytes = MIN(part_bytes, source->bytes - begin);
        int rc = hash_part(source, begin, whole, part, err);

        if (rc == 0)
            rc = put_range(upload, part->digest, begin, part->bytes, err);
        if (rc != 0)
            return rc;
    }
    finish_hash(whole, digest);
    if (!cc_text_equal(digest, source->digest))
        return cc_err_set(err, CC_IO, "the copy of %s on this host is damaged: it has digest %s", source->digest,
                          digest);
    return 0;
}

int cc_split_blob_put(const struct cc_registry *registry, const char *repository, const struct cc_blob_source *source,
                      struct cc_arena *arena, struct cc_blob_parts *ret, struct cc_err *err) {
    struct upload upload = {.registry = registry, .repository = repository, .source = source};
    struct cc_blob_parts parts = {0};
    struct cc_err why = {0};
    bool is_present = false;
    int rc;

    *ret = parts;
    if (source->bytes > CC_WHOLE_BYTES_MAX) {
        upload.refused_bytes = source->bytes;
        rc = cc_err_set(err, CC_LIMIT, "%s needs more than %d layers", source->digest, CC_PARTS_MAX);
    } else {
        rc = put_range(&upload, source->digest, 0, source->bytes, err);
    }
    if (upload.refused_bytes == 0)
        return rc;
    /* A blob that the registry took before must keep its manifest, because snapshots may count on that form. */
    if (registry->ops->has_blob(registry->ctx, repository, source->digest, &is_present, &why) != 0) {
        *err = why;
        return why.code;
    }
    if (is_present)
        return 0;
    for (int64_t part_bytes = CC_PART_BYTES_MAX; part_bytes >= CC_PART_BYTES_MIN; part_bytes /= 4) {
        size_t count = (size_t)((source->bytes + part_bytes - 1) / part_bytes);

        if (part_bytes >= upload.refused_bytes || count > CC_PARTS_MAX)
            continue;
        parts = (struct cc_blob_parts){CC_ARENA_ARRAY(arena, struct cc_blob_part, count), count};
        upload.refused_bytes = 0;
        rc = put_parts(&upload, part_bytes, &parts, err);
    }
    if (rc == 0)
        *ret = parts;
    return rc;
}

/* --- reading ------------------------------------------------------------------------------------------------------ */

int cc_split_blob_parse(const char *manifest, size_t count, struct cc_arena *arena, struct cc_blob_parts *ret,
                        struct cc_err *err) {
    struct cc_manifest *parsed cc_cleanup(cc_manifest_free_p) = NULL;

    if (cc_manifest_parse(manifest, count, &parsed, NULL) != 0)
        return cc_err_set(err, CC_PROTOCOL, "the manifest is malformed");
    if (!cc_text_equal(parsed->artifact_type, CC_TYPE_SPLIT))
        return cc_err_set(err, CC_NOT_FOUND, "the manifest lists no parts");
    if (parsed->layer_count == 0 || parsed->layer_count > CC_PARTS_MAX)
        return cc_err_set(err, CC_PROTOCOL, "the manifest must list 1 to %d parts", CC_PARTS_MAX);
    struct cc_blob_parts parts = {CC_ARENA_ARRAY(arena, struct cc_blob_part, parsed->layer_count), parsed->layer_count};

    for (size_t i = 0; i < parts.count; i++) {
        const struct cc_descriptor *layer = &parsed->layers[i];

        if (!cc_text_equal(layer->media_type, CC_TYPE_PART) || !cc_digest_is_valid(layer->digest) || layer->size <= 0 ||
            layer->size > CC_PART_BYTES_MAX)
            return cc_err_set(err, CC_PROTOCOL, "layer %zu is not a part of 1 to %" PRId64 " bytes", i + 1,
                              CC_PART_BYTES_MAX);
        snprintf(parts.items[i].digest, sizeof parts.items[i].digest, "%s", layer->digest);
        parts.items[i].bytes = layer->size;
    }
    *ret = parts;
    return 0;
}

CC_YIELDS static int read_parts(const struct cc_registry *registry, const char *repository, const char *tag,
                                struct cc_arena *arena, struct cc_blob_parts *ret, struct cc_err *err) {
    struct cc_manifest_bytes manifest cc_cleanup(cc_manifest_bytes_done) = {0};
    int rc = registry->ops->get_manifest(registry->ctx, repository, tag, &manifest, err);

    if (rc == 0)
        rc = cc_split_blob_parse(manifest.body.data, manifest.body.len, arena, ret, err);
    return rc == 0 ? 0 : cc_err_wrap(err, "read the parts of %s:%s", repository, tag);
}

struct part_check {
    const struct cc_registry *registry;
    const char *repository;
    const struct cc_blob_part *part;
};

CC_YIELDS static int check_part(void *arg, struct cc_err *err) {
    const struct part_check *check = arg;
    int rc = cc_registry_check_blob(check->registry, check->repository, check->part->digest, check->part->bytes, err);

    return rc == CC_PROTOCOL ? cc_err_set(err, CC_NOT_FOUND, "part %s is missing or damaged", check->part->digest) : rc;
}

int cc_split_blob_check(const struct cc_registry *registry, const char *repository, const char *tag,
                        struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_blob_parts parts = {0};
    struct cc_group group;
    int rc = read_parts(registry, repository, tag, &arena, &parts, err);

    if (rc != 0)
        return rc;
    struct part_check *checks = CC_ARENA_ARRAY(&arena, struct part_check, parts.count);

    cc_group_init(&group, CHECKS_AT_ONCE);
    for (size_t i = 0; rc == 0 && i < parts.count; i++) {
        checks[i] = (struct part_check){registry, repository, &parts.items[i]};
        rc = cc_group_go(&group, "check part", check_part, &checks[i], err);
    }
    int waited = cc_group_wait(&group, err);

    return waited != 0 ? waited : rc;
}

struct download {
    struct cc_sha256 *whole;
    const struct cc_writer *sink;
};

CC_YIELDS static int hash_and_write(void *ctx, const void *bytes, size_t count, struct cc_err *err) {
    const struct download *download = ctx;
    int rc = cc_work(hash_chunk, &(struct hash_job){download->whole, NULL, bytes, count}, err);

    return rc != 0 ? rc : download->sink->write(download->sink->ctx, bytes, count, err);
}

int cc_split_blob_get(const struct cc_registry *registry, const char *repository, const char *tag, const char *digest,
                      const struct cc_writer *sink, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_sha256 *whole cc_cleanup(cc_sha256_free_p) = cc_sha256_new();
    struct download download = {whole, sink};
    struct cc_blob_parts parts = {0};
    char actual[CC_DIGEST_BYTES];
    int rc = read_parts(registry, repository, tag, &arena, &parts, err);

    for (size_t i = 0; rc == 0 && i < parts.count; i++)
        rc = registry->ops->get_blob(registry->ctx, repository, parts.items[i].digest, parts.items[i].bytes,
                                     &(struct cc_writer){hash_and_write, &download}, err);
    if (rc != 0)
        return rc;
    finish_hash(whole, actual);
    if (!cc_text_equal(actual, digest))
        return cc_err_set(err, CC_PROTOCOL, "the parts of %s:%s have digest %s", repository, tag, actual);
    return 0;
}
