/* Content that a registry refuses as one blob is stored in parts, which are the layers of a manifest in their order.
 * The digest of the whole content remains its name. err must not be NULL.
 *
 * The registries' limits for one layer are 10 GB and 10 minutes on GHCR, 20 GB on Quay, 52,000 MiB on ECR and 200
 * GiB on Azure. Distribution, Azure and zot accept manifests of 4 MiB. */
#ifndef CC_OCI_SPLIT_BLOB_H
#define CC_OCI_SPLIT_BLOB_H

#include "oci/registry.h"

#define CC_TYPE_SPLIT "application/vnd.cocoonstack.prepared-parts.v1+json" /* the manifest's artifactType */
#define CC_TYPE_PART "application/vnd.cocoonstack.prepared-part.v1"

/* GHCR's limit, the lowest of the supported registries. Larger content is not offered as one blob. */
#define CC_WHOLE_BYTES_MAX INT64_C(10'000'000'000)
/* Each refusal divides the size of the parts by four. */
#define CC_PART_BYTES_MAX (INT64_C(1) << 30)
#define CC_PART_BYTES_MIN (INT64_C(1) << 20)
#define CC_PARTS_MAX 4096

struct cc_blob_source {
    const char *digest;
    int64_t bytes;
    /* Reads exactly count bytes. */
    CC_YIELDS int (*read)(void *ctx, int64_t offset, void *bytes, size_t count, struct cc_err *err);
    void *ctx;
};
struct cc_blob_part {
    char digest[CC_DIGEST_BYTES];
    int64_t bytes;
};
struct cc_blob_parts {
    struct cc_blob_part *items;
    size_t count; /* 0 = the content is one blob */
};

/* Uploads the content as one blob if the registry takes or has that, and otherwise in parts. *ret is in the arena, and
 * the caller writes the manifest. Errors: those of the source and the registry; IO if the content lacks its digest. */
CC_YIELDS CC_MUST_USE int cc_split_blob_put(const struct cc_registry *registry, const char *repository,
                                            const struct cc_blob_source *source, struct cc_arena *arena,
                                            struct cc_blob_parts *ret, struct cc_err *err);
/* The parts that a manifest lists, in the arena. NOT_FOUND if it is of another type. PROTOCOL if it is malformed or
 * beyond the limits above. Pure. */
CC_MUST_USE int cc_split_blob_parse(const char *manifest, size_t count, struct cc_arena *arena,
                                    struct cc_blob_parts *ret, struct cc_err *err);
/* 0 if the tag lists parts and the registry has each in its size. NOT_FOUND if not; other errors leave that open. */
CC_YIELDS CC_MUST_USE int cc_split_blob_check(const struct cc_registry *registry, const char *repository,
                                              const char *tag, struct cc_err *err);
/* Writes the parts of the tag to the sink. NOT_FOUND if the tag lists none, or one is missing. PROTOCOL, possibly after
 * the last byte, if together they do not have the digest. */
CC_YIELDS CC_MUST_USE int cc_split_blob_get(const struct cc_registry *registry, const char *repository, const char *tag,
                                            const char *digest, const struct cc_writer *sink, struct cc_err *err);

#endif
