#include "images/source.h"

#include <string.h>

#include "base/assert.h"
#include "base/text.h"
#include "http/address_guard.h"
#include "oci/image_lookup.h"
#include "oci/image_reads.h"
#include "oci/scratch.h"

#define INDEXES_MAX 3 /* nested */
#define DOWNLOADS_AT_ONCE 3

static int unreadable(const struct vk_image_source *source, int rc, struct cc_err *err) {
    const struct vk_image_access *access = source->access;
    const char *remedy = cc_text_or(access->remedy, "an administrator can list it in " CC_IMAGE_GRANTS_VALUE);
    const struct cc_err why = *err;

    if (rc == CC_CANCELED)
        return rc;

    if (cc_text_equal(why.reason, CC_ADDRESS_REFUSED))
        return rc == CC_DENIED ? cc_err_set(err, rc, "%.200s; %s", why.msg, remedy)
                               : cc_err_set(err, CC_DENIED, "%s", why.msg);
    if (rc == CC_DENIED && why.status != 0 && !access->is_given)
        return cc_err_set(err, rc,
                          "it is not public (HTTP %d), and namespace %s was not given it; check the name, or %s",
                          why.status, access->namespace, remedy);
    if (rc == CC_DENIED && why.status != 0)
        return cc_err_set(err, CC_UNSUPPORTED,
                          "%.200s; check the name, or ask an administrator to give the node a login", why.msg);
    /* Some registries hide a private image in this way. */
    if (rc == CC_NOT_FOUND)
        return cc_err_set(err, CC_UNSUPPORTED, "not found in registry %s; check the name and the tag%s%s",
                          source->ref.host, access->is_given ? "" : ". If it is private, ",
                          access->is_given ? "" : remedy);
    return cc_err_set(err, CC_UNSUPPORTED, "%s", why.msg);
}

/* Chooses the registry, without a request. */
static int connect_to(struct vk_image_source *source, struct cc_err *err) {
    const struct vk_image_sources *sources = source->sources;
    int rc = cc_image_ref_parse(source->access->name, &source->arena, &source->ref, err);

    if (rc != 0)
        return rc;
    source->repository = sources->own ? cc_image_own_repository(&source->ref, &sources->own_base) : NULL;
    if (source->repository) {
        cc_assert(source->access->is_given);
        source->registry = cc_registry_for_images(sources->own);
        return 0;
    }
    source->repository = source->ref.repository;
    rc = sources->others.open(sources->others.ctx, &source->ref, source->access, &source->registry, &source->handle,
                              err);
    return rc == 0 ? 0 : unreadable(source, rc, err);
}

CC_YIELDS static int get(struct vk_image_source *source, const char *reference, struct cc_manifest_bytes *ret,
                         struct cc_err *err) {
    return source->registry.ops->get_manifest(source->registry.ctx, source->repository, reference, ret, err);
}

CC_YIELDS static int resolve(struct vk_image_source *source, struct cc_err *err) {
    for (int depth = 0; depth <= INDEXES_MAX; depth++) {
        struct cc_manifest_bytes bytes cc_cleanup(cc_manifest_bytes_done) = {0};
        int rc = get(source, depth == 0 ? source->ref.reference : source->manifest.child, &bytes, err);

        if (rc != 0)
            return unreadable(source, rc, err);
        cc_digest_of(bytes.body.data, bytes.body.len, source->digest);
        if (depth == 0)
            memcpy(source->target, source->digest, sizeof source->target);
        rc = vk_image_manifest_parse(bytes.body.data, bytes.body.len, &source->arena, &source->manifest, err);
        source->is_artifact = rc == CC_UNSUPPORTED && !source->handle && !strchr(source->ref.reference, ':');
        if (rc != 0 || !source->manifest.child)
            return source->is_artifact ? 0 : rc;
    }
    return cc_err_set(err, CC_LIMIT, "it has more than %d nested indexes", INDEXES_MAX);
}

int vk_image_source_open(struct vk_image_source *source, const struct vk_image_sources *sources,
                         const struct vk_image_access *access, struct cc_err *err) {
    *source = (struct vk_image_source){.sources = sources, .access = access};
    int rc = connect_to(source, err);

    if (rc == 0)
        rc = resolve(source, err);
    if (rc != 0)
        return rc;
    source->pull_name = source->is_artifact
                            ? cc_arena_printf(&source->arena, "%s:%s", source->repository, source->ref.reference)
                            : access->name;
    source->pinned =
        cc_arena_printf(&source->arena, "%s/%s@%s", source->ref.host, source->ref.repository, source->digest);
    return 0;
}

void vk_image_source_close(struct vk_image_source *source) {
    if (source->handle)
        source->sources->others.close(cc_take(source->handle));
    cc_arena_done(&source->arena);
}

int vk_image_source_peek(const struct vk_image_sources *sources, const struct vk_image_access *access,
                         char ret[CC_DIGEST_BYTES], struct cc_err *err) {
    struct vk_image_source source cc_cleanup(vk_image_source_close) = {.sources = sources, .access = access};
    bool is_present = false;
    int rc = connect_to(&source, err);

    if (rc == 0)
        rc = source.registry.ops->has_manifest(source.registry.ctx, source.repository, source.ref.reference,
                                               &is_present, ret, NULL, err);
    return rc == 0 && !is_present ? cc_err_set(err, CC_NOT_FOUND, "not found in the registry") : rc;
}

struct download {
    const struct vk_image_source *source;
    const struct vk_image_disk *disk;
    size_t index;
    struct cc_scratch_sink range;
    int64_t *bytes; /* of all blobs */
};

CC_YIELDS static int write_range(void *ctx, const void *bytes, size_t count, struct cc_err *err) {
    struct download *download = ctx;
    int rc = vk_image_disk_check(download->disk, (int64_t)count, err);

    *download->bytes += (int64_t)count;
    return rc != 0 ? rc : cc_scratch_sink_write(&download->range, bytes, count, err);
}

CC_YIELDS static int download_blob(void *arg, struct cc_err *err) {
    struct download *download = arg;
    const struct vk_image_source *source = download->source;
    const struct vk_image_blob *blob = &source->manifest.blobs[download->index];
    int rc = source->registry.ops->get_blob(source->registry.ctx, source->repository, blob->digest, blob->bytes,
                                            &(struct cc_writer){write_range, download}, err);

    if (rc == 0)
        return 0;
    return download->index == 0 ? cc_err_wrap(err, "download the config")
                                : cc_err_wrap(err, "download layer %zu", download->index);
}

int vk_image_source_download(const struct vk_image_source *source, const struct vk_image_file *into, int64_t *bytes,
                             struct cc_err *err) {
    const struct vk_image_manifest *manifest = &source->manifest;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct download *downloads = CC_ARENA_ARRAY(&arena, struct download, manifest->blob_count);
    struct cc_group group;
    int64_t offset = 0;
    int rc = 0;

    cc_group_init(&group, DOWNLOADS_AT_ONCE);
    for (size_t i = 0; rc == 0 && i < manifest->blob_count; i++) {
        downloads[i] = (struct download){
            source, into->disk, i, {into->spool->fd, offset, offset + manifest->blobs[i].bytes}, bytes};
        offset += manifest->blobs[i].bytes;
        rc = cc_group_go(&group, "image layer", download_blob, &downloads[i], err);
    }
    int waited = cc_group_wait(&group, err);

    if (waited != 0)
        rc = waited;
    return rc == CC_DENIED ? unreadable(source, rc, err) : rc;
}
