#include "images/source.h"

#include <string.h>

#include "base/text.h"
#include "http/address_guard.h"
#include "oci/scratch.h"

#define INDEXES_MAX 3 /* nested */
#define DOWNLOADS_AT_ONCE 3

static int unreadable(const struct vk_image_source *source, int rc, struct cc_err *err) {
    const struct cc_err why = *err;

    if (rc == CC_CANCELED)
        return rc;
    if (cc_text_equal(why.reason, CC_ADDRESS_REFUSED))
        return cc_err_set(err, CC_DENIED, "%s%s", why.msg,
                          rc == CC_DENIED ? "; an administrator can list it in VK_ALLOWED_IMAGE_REGISTRIES" : "");
    if (rc == CC_NOT_FOUND)
        return cc_err_set(err, CC_UNSUPPORTED, "not found in registry %s; check the name and the tag",
                          source->ref.host);
    if (rc == CC_DENIED && why.status != 0)
        return cc_err_set(err, CC_UNSUPPORTED,
                          "%.200s; check the name, or ask an administrator to give the node a login and to list the "
                          "repository in VK_ALLOWED_IMAGE_REGISTRIES",
                          why.msg);
    return cc_err_set(err, CC_UNSUPPORTED, "%s", why.msg);
}

/* NULL if the name cannot mean an image of the snapshot registry. The repositories of VMs are left out, since the
 * response would tell whether another namespace's guest exists. */
static const char *own_repository(const struct vk_image_source *source) {
    if (!source->sources->own)
        return NULL;
    const char *repository =
        source->ref.relative ? source->ref.relative : vk_image_ref_below(&source->ref, &source->sources->own_base);

    if (!repository || !*repository || (cc_text_starts_with(repository, "vk-") && !strchr(repository, '/')))
        return NULL;
    return repository;
}

CC_YIELDS static int get(struct vk_image_source *source, const char *reference, struct cc_manifest_bytes *ret,
                         struct cc_err *err) {
    return source->registry.ops->get_manifest(source->registry.ctx, source->repository, reference, ret, err);
}

/* rc: of the snapshot registry. Registries report an unknown repository in all three ways. An outage must not select a
 * stranger's image. */
static bool leads_to_docker_hub(const struct vk_image_ref *ref, int rc) {
    return ref->relative && (rc == CC_NOT_FOUND || rc == CC_DENIED || rc == CC_INVALID);
}

/* Chooses the registry, and reads what the name refers to. */
CC_YIELDS static int locate(struct vk_image_source *source, struct cc_manifest_bytes *ret, struct cc_err *err) {
    const struct vk_image_sources *sources = source->sources;
    struct vk_image_ref *ref = &source->ref;

    source->repository = own_repository(source);
    if (source->repository) {
        const char *path = sources->own_base.path;

        source->registry = *sources->own;
        int rc = get(source, ref->reference, ret, err);

        if (rc == 0 && ref->relative) {
            ref->host = sources->own_base.host;
            ref->repository = cc_arena_printf(&source->arena, "%s%s%s", path, *path ? "/" : "", ref->relative);
            source->pull_name = vk_image_ref_format(ref, &source->arena);
        }
        if (!leads_to_docker_hub(ref, rc))
            return rc;
    }
    source->repository = ref->repository;
    int rc = sources->others.open(sources->others.ctx, ref, &source->registry, &source->handle, err);

    return rc != 0 ? rc : get(source, ref->reference, ret, err);
}

CC_YIELDS static int resolve(struct vk_image_source *source, struct cc_err *err) {
    for (int depth = 0; depth <= INDEXES_MAX; depth++) {
        struct cc_manifest_bytes bytes cc_cleanup(cc_manifest_bytes_done) = {0};
        int rc = depth == 0 ? locate(source, &bytes, err) : get(source, source->manifest.child, &bytes, err);

        if (rc != 0)
            return unreadable(source, rc, err);
        cc_digest_of(bytes.body.data, bytes.body.len, source->digest);
        if (depth == 0)
            memcpy(source->target, source->digest, sizeof source->target);
        rc = vk_image_manifest_parse(bytes.body.data, bytes.body.len, &source->arena, &source->manifest, err);
        source->is_artifact = rc == CC_UNSUPPORTED && !source->handle && source->ref.relative;
        if (rc != 0 || !source->manifest.child)
            return source->is_artifact ? 0 : rc;
    }
    return cc_err_set(err, CC_LIMIT, "it has more than %d nested indexes", INDEXES_MAX);
}

int vk_image_source_open(struct vk_image_source *source, const struct vk_image_sources *sources, const char *name,
                         struct cc_err *err) {
    *source = (struct vk_image_source){.sources = sources};
    source->pull_name = cc_arena_strdup(&source->arena, name);
    int rc = vk_image_ref_parse(name, &source->arena, &source->ref, err);

    /* The runtime accepts more names than we do, and would connect to a host that was never checked. */
    if (rc != 0 && !source->ref.relative)
        return rc;
    rc = rc == 0 ? resolve(source, err) : unreadable(source, rc, err);
    if (rc == 0)
        source->pinned =
            cc_arena_printf(&source->arena, "%s/%s@%s", source->ref.host, source->ref.repository, source->digest);
    return rc;
}

void vk_image_source_close(struct vk_image_source *source) {
    if (source->handle)
        source->sources->others.close(cc_take(source->handle));
    cc_arena_done(&source->arena);
}

CC_YIELDS static int head(const struct cc_registry *registry, const char *repository, const char *reference,
                          char ret[CC_DIGEST_BYTES], struct cc_err *err) {
    bool is_present = false;
    int rc =
        repository ? registry->ops->has_manifest(registry->ctx, repository, reference, &is_present, ret, NULL, err) : 0;

    return rc == 0 && !is_present ? cc_err_set(err, CC_NOT_FOUND, "not found in the registry") : rc;
}

int vk_image_source_peek(const struct vk_image_sources *sources, const struct vk_image_ref *ref, bool own_only,
                         char ret[CC_DIGEST_BYTES], struct cc_err *err) {
    struct vk_image_source source cc_cleanup(vk_image_source_close) = {.sources = sources, .ref = *ref};
    const char *own = own_repository(&source);
    int rc = head(sources->own, own, ref->reference, ret, err);

    if (own_only || (own && !leads_to_docker_hub(ref, rc)))
        return rc;
    rc = sources->others.open(sources->others.ctx, ref, &source.registry, &source.handle, err);
    return rc != 0 ? rc : head(&source.registry, ref->repository, ref->reference, ret, err);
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
