#include "oci/registry.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "oci/manifest.h"
#include "oci/media_types.h"
#include "oci/tombstone.h"

void cc_manifest_bytes_done(struct cc_manifest_bytes *manifest) {
    cc_buf_done(&manifest->body);
}

int cc_registry_has_tag(const struct cc_registry *registry, const char *repository, const char *tag, bool *ret_present,
                        struct cc_err *err) {
    bool present = false;
    int64_t bytes = -1;
    int rc = registry->ops->has_manifest(registry->ctx, repository, tag, &present, NULL, &bytes, err);
    if (rc)
        return rc;
    if (!present || bytes > CC_TOMBSTONE_BYTES_MAX) {
        *ret_present = present;
        return 0;
    }
    struct cc_manifest_bytes manifest cc_cleanup(cc_manifest_bytes_done) = {0};
    rc = registry->ops->get_manifest(registry->ctx, repository, tag, &manifest, err);
    if (rc == CC_NOT_FOUND) {
        *ret_present = false;
        return 0;
    }
    if (rc)
        return rc;
    bool is_tombstone = cc_bytes_are_tombstone(manifest.body.data, manifest.body.len);
    if (is_tombstone)
        cc_tombstone_finish(registry, repository, manifest.body.data, manifest.body.len);
    *ret_present = !is_tombstone;
    return 0;
}

int cc_registry_annotations(const struct cc_registry *registry, const char *repository, const char *tag,
                            struct cc_arena *arena, bool *ret_found, struct cc_strmap *ret, struct cc_err *err) {
    return cc_registry_describe(registry, repository, tag, arena, ret_found, ret, NULL, err);
}

int cc_registry_describe(const struct cc_registry *registry, const char *repository, const char *reference,
                         struct cc_arena *arena, bool *ret_found, struct cc_strmap *ret, char *ret_digest,
                         struct cc_err *err) {
    struct cc_manifest_bytes bytes cc_cleanup(cc_manifest_bytes_done) = {0};
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = NULL;
    int rc = registry->ops->get_manifest(registry->ctx, repository, reference, &bytes, err);
    if (rc == CC_NOT_FOUND) {
        *ret_found = false;
        *ret = (struct cc_strmap){0};
        return 0;
    }
    if (rc == 0)
        rc = cc_manifest_parse(bytes.body.data, bytes.body.len, &manifest, err);
    if (rc) {
        cc_err_wrap(err, "snapshot image of %s:%s", repository, reference);
        return rc;
    }
    bool is_tombstone = cc_manifest_is_tombstone(manifest);
    if (is_tombstone)
        cc_tombstone_finish(registry, repository, bytes.body.data, bytes.body.len);
    *ret_found = !is_tombstone;
    *ret = (struct cc_strmap){0};
    if (!is_tombstone)
        cc_strmap_copy(ret, arena, &manifest->annotations);
    if (!is_tombstone && ret_digest)
        cc_digest_of(bytes.body.data, bytes.body.len, ret_digest);
    return 0;
}

int cc_registry_base_image(const struct cc_registry *registry, const char *repository, const char *tag,
                           struct cc_arena *arena, bool *ret_found, const char **ret_image, struct cc_err *err) {
    struct cc_strmap annotations = {0};
    int rc = cc_registry_annotations(registry, repository, tag, arena, ret_found, &annotations, err);
    if (rc == 0)
        *ret_image = cc_strmap_text(&annotations, CC_ANNOTATION_BASE_IMAGE);
    return rc;
}

int cc_registry_delete_tag_if_present(const struct cc_registry *registry, const char *repository, const char *tag,
                                      bool *ret_was_present, struct cc_err *err) {
    bool present = false;
    int rc = cc_registry_has_tag(registry, repository, tag, &present, err);
    if (rc == 0 && present)
        rc = cc_registry_delete_tag(registry, repository, tag, err);
    if (rc == 0 && ret_was_present)
        *ret_was_present = present;
    return rc;
}

#define REASON_UNUSABLE "SnapshotUnusable"

int cc_snapshot_unusable(struct cc_err *err, int code) {
    if (err)
        snprintf(err->reason, sizeof err->reason, REASON_UNUSABLE);
    return code;
}

bool cc_snapshot_is_unusable(int rc, const struct cc_err *err) {
    return rc != 0 && cc_text_equal(err->reason, REASON_UNUSABLE);
}

int cc_registry_check_blob(const struct cc_registry *registry, const char *repository, const char *digest, int64_t size,
                           struct cc_err *err) {
    int64_t bytes = -1;
    bool present = true;
    int rc = registry->ops->stat_blob ? registry->ops->stat_blob(registry->ctx, repository, digest, &bytes, err)
                                      : registry->ops->has_blob(registry->ctx, repository, digest, &present, err);
    if (rc == CC_NOT_FOUND || (rc == 0 && !present))
        return cc_snapshot_unusable(err, cc_err_set(err, CC_PROTOCOL, "blob %s is missing in the registry", digest));
    if (rc == 0 && bytes >= 0 && bytes != size)
        return cc_snapshot_unusable(err, cc_err_set(err, CC_PROTOCOL,
                                                    "blob %s has %" PRId64 " bytes in the registry, not %" PRId64,
                                                    digest, bytes, size));
    return rc;
}

int cc_registry_mount(const struct cc_registry *registry, const char *repository, const char *digest, const char *from,
                      bool *ret_mounted, struct cc_err *err) {
    const struct cc_registry_ops *ops = registry->ops;
    *ret_mounted = false;
    if (ops->mount_blob_unchecked)
        return ops->mount_blob_unchecked(registry->ctx, repository, digest, from, ret_mounted, err);
    return ops->mount_blob ? ops->mount_blob(registry->ctx, repository, digest, from, ret_mounted, err) : 0;
}

static CC_NO_YIELD int write_to_buffer(void *ctx, const void *bytes, size_t count, struct cc_err *err) {
    struct cc_buf *into = (struct cc_buf *)ctx;
    if (cc_buf_append(into, bytes, count) != 0)
        return cc_err_set(err, CC_LIMIT, "blob larger than %zu bytes", into->limit);
    return 0;
}

int cc_registry_read_blob(const struct cc_registry *registry, const char *repository, const char *digest, int64_t size,
                          struct cc_buf *into, struct cc_err *err) {
    const struct cc_writer sink = {write_to_buffer, into};
    return registry->ops->get_blob(registry->ctx, repository, digest, size, &sink, err);
}
