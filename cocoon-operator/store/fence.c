#include "store/fence.h"

#include "base/text.h"
#include "oci/late_write.h"
#include "oci/reference.h"
#include "oci/tombstone.h"

static int check_write(const struct op_fence *fence, const char *repository, struct cc_err *err) {
    return (fence->set ? op_is_vm_of_set(&fence->tenant, fence->set, repository)
                       : cc_text_equal(fence->source, repository))
               ? 0
               : op_refuse_vm_name(fence->tenant.namespace, repository, err);
}

static int check_read(const struct op_fence *fence, const char *repository, struct cc_err *err) {
    return fence->source && cc_text_equal(fence->source, repository) ? 0 : check_write(fence, repository, err);
}

CC_YIELDS static int has_manifest(void *ctx, const char *repository, const char *reference, bool *ret_present,
                                  char *ret_digest, int64_t *ret_bytes, struct cc_err *err) {
    const struct op_fence *fence = ctx;
    int rc = check_read(fence, repository, err);
    return rc != 0 ? rc
                   : fence->registry->ops->has_manifest(fence->registry->ctx, repository, reference, ret_present,
                                                        ret_digest, ret_bytes, err);
}

CC_YIELDS static int get_manifest(void *ctx, const char *repository, const char *reference,
                                  struct cc_manifest_bytes *ret, struct cc_err *err) {
    const struct op_fence *fence = ctx;
    int rc = check_read(fence, repository, err);
    return rc != 0 ? rc : fence->registry->ops->get_manifest(fence->registry->ctx, repository, reference, ret, err);
}

static bool is_unordered(const char *reference, bool removes) {
    return cc_text_equal(reference, CC_TAG_LATEST) || (removes && cc_text_equal(reference, CC_TAG_HIBERNATE));
}

/* bytes NULL: a DELETE. */
CC_YIELDS static int put_manifest(void *ctx, const char *repository, const char *reference, const char *media_type,
                                  const void *bytes, size_t count, struct cc_err *err) {
    struct op_fence *fence = ctx;
    struct op_write_guard *guard = &fence->guard;

    struct cc_err failure = {0};
    bool is_guarded =
        is_unordered(reference, !bytes || (count <= CC_TOMBSTONE_BYTES_MAX && cc_bytes_are_tombstone(bytes, count)));
    int rc = check_write(fence, repository, &failure);
    if (rc == 0 && is_guarded && guard->before_unordered)
        rc = guard->before_unordered(guard->ctx, &failure);
    if (rc == 0) {
        rc = failure.code =
            bytes ? fence->registry->ops->put_manifest(fence->registry->ctx, repository, reference, media_type, bytes,
                                                       count, &failure)
                  : fence->registry->ops->delete_manifest(fence->registry->ctx, repository, reference, &failure);
        bool is_late = rc == CC_CANCELED || (rc != 0 && cc_write_may_arrive_late(&failure));
        guard->has_late_write |= is_late && (bytes || is_guarded);
        guard->has_late_delete |= is_late && !bytes;
        guard->has_late_unordered |= is_late && is_guarded;
    }
    if (rc != 0 && err)
        *err = failure;
    return rc;
}

CC_YIELDS static int delete_manifest(void *ctx, const char *repository, const char *reference, struct cc_err *err) {
    return put_manifest(ctx, repository, reference, NULL, NULL, 0, err);
}

CC_YIELDS static int list_tags(void *ctx, const char *repository, struct cc_arena *arena, struct cc_strlist *ret,
                               struct cc_err *err) {
    const struct op_fence *fence = ctx;
    int rc = check_read(fence, repository, err);
    return rc != 0 ? rc : fence->registry->ops->list_tags(fence->registry->ctx, repository, arena, ret, err);
}

CC_YIELDS static int has_blob(void *ctx, const char *repository, const char *digest, bool *ret_present,
                              struct cc_err *err) {
    const struct op_fence *fence = ctx;
    int rc = check_read(fence, repository, err);
    return rc != 0 ? rc : fence->registry->ops->has_blob(fence->registry->ctx, repository, digest, ret_present, err);
}

CC_YIELDS static int put_blob(void *ctx, const char *repository, const char *digest, int64_t size,
                              const struct cc_reader *body, int (*rewind)(void *ctx), bool force, struct cc_err *err) {
    const struct op_fence *fence = ctx;
    int rc = check_write(fence, repository, err);
    return rc != 0 ? rc
                   : fence->registry->ops->put_blob(fence->registry->ctx, repository, digest, size, body, rewind, force,
                                                    err);
}

CC_YIELDS static int stream_blob(void *ctx, const char *repository, int64_t size, const struct cc_reader *body,
                                 const char *(*digest)(void *ctx), struct cc_err *err) {
    const struct op_fence *fence = ctx;
    int rc = check_write(fence, repository, err);
    return rc != 0 ? rc : fence->registry->ops->stream_blob(fence->registry->ctx, repository, size, body, digest, err);
}

CC_YIELDS static int get_blob(void *ctx, const char *repository, const char *digest, int64_t size,
                              const struct cc_writer *sink, struct cc_err *err) {
    const struct op_fence *fence = ctx;
    int rc = check_read(fence, repository, err);
    return rc != 0 ? rc : fence->registry->ops->get_blob(fence->registry->ctx, repository, digest, size, sink, err);
}

CC_YIELDS static int stat_blob(void *ctx, const char *repository, const char *digest, int64_t *ret_bytes,
                               struct cc_err *err) {
    const struct op_fence *fence = ctx;
    int rc = check_read(fence, repository, err);
    return rc != 0 ? rc : fence->registry->ops->stat_blob(fence->registry->ctx, repository, digest, ret_bytes, err);
}

static int check_mount(const struct op_fence *fence, const char *repository, const char *from, struct cc_err *err) {
    int rc = check_write(fence, repository, err);
    return rc != 0 ? rc : check_read(fence, from, err);
}

CC_YIELDS static int mount_blob(void *ctx, const char *repository, const char *digest, const char *from,
                                bool *ret_mounted, struct cc_err *err) {
    const struct op_fence *fence = ctx;
    int rc = check_mount(fence, repository, from, err);
    return rc != 0 ? rc
                   : fence->registry->ops->mount_blob(fence->registry->ctx, repository, digest, from, ret_mounted, err);
}

CC_NO_YIELD static uint32_t layer_limit(void *ctx) {
    const struct op_fence *fence = ctx;

    return fence->registry->ops->layer_limit(fence->registry->ctx);
}

CC_YIELDS static int mount_blob_unchecked(void *ctx, const char *repository, const char *digest, const char *from,
                                          bool *ret_mounted, struct cc_err *err) {
    const struct op_fence *fence = ctx;
    int rc = check_mount(fence, repository, from, err);
    return rc != 0 ? rc : cc_registry_mount(fence->registry, repository, digest, from, ret_mounted, err);
}

CC_YIELDS static int get_blob_unchecked(void *ctx, const char *repository, const char *digest, int64_t size,
                                        const struct cc_writer *sink, struct cc_err *err) {
    const struct op_fence *fence = ctx;
    int rc = check_read(fence, repository, err);
    return rc != 0
               ? rc
               : fence->registry->ops->get_blob_unchecked(fence->registry->ctx, repository, digest, size, sink, err);
}

void op_fence_init(struct op_fence *fence, const struct cc_registry *registry, struct op_tenant tenant,
                   const struct cc_cocoonset *set) {
    *fence = (struct op_fence){.port = {&fence->ops, fence, NULL}, .tenant = tenant, .set = set, .registry = registry};
    /* Without designators, so that the compiler reports an operation that is missing here. */
    fence->ops = (struct cc_registry_ops){
        has_manifest,
        get_manifest,
        put_manifest,
        delete_manifest,
        list_tags,
        has_blob,
        put_blob,
        registry->ops->stream_blob ? stream_blob : NULL,
        get_blob,
        registry->ops->stat_blob ? stat_blob : NULL,
        registry->ops->mount_blob ? mount_blob : NULL,
        registry->ops->layer_limit ? layer_limit : NULL,
        mount_blob_unchecked,
        registry->ops->get_blob_unchecked ? get_blob_unchecked : NULL,
        NULL, /* is_public: only the gate asks, and that belongs to no set */
    };
}
