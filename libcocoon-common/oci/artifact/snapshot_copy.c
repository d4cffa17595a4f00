#include "oci/snapshot_copy.h"

#include <stdckdint.h>
#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "oci/manifest_blobs.h"
#include "oci/media_types.h"
#include "oci/snapshot_draft.h"
#include "oci/snapshot_internal.h"

int cc_snapshot_read_manifest(const struct cc_registry *registry, const char *repository, const char *reference,
                              struct cc_manifest **ret, char ret_digest[CC_DIGEST_BYTES], struct cc_err *err) {
    bool is_index = false;
    *ret = NULL;
    int rc = cc_snapshot_fetch_manifest(registry, repository, reference, &is_index, ret_digest, ret, err);
    if (rc == CC_NOT_FOUND)
        *ret_digest = '\0';
    return rc == CC_NOT_FOUND ? 0 : rc;
}

#define CONFIG_BYTES_PER_MS 100

/* A blob's body has no deadline of its own, and a discard or a rollback may be waiting for this small one. */
int cc_snapshot_read_config(const struct cc_registry *registry, const char *repository, struct cc_manifest *manifest,
                            struct cc_snapshot_config *ret, struct cc_err *err) {
    int64_t bytes = (uint64_t)manifest->config.size <= CC_SNAPSHOT_CONFIG_BYTES_MAX ? manifest->config.size : 0;
    CC_DEADLINE_MS(CC_REGISTRY_CALL_MS + bytes / CONFIG_BYTES_PER_MS);
    return cc_snapshot_fetch_config(registry, repository, &manifest->config, &manifest->arena, ret, err);
}

int cc_snapshot_examine(const struct cc_registry *registry, const char *repository, struct cc_manifest *manifest,
                        struct cc_snapshot_facts *ret, struct cc_err *err) {
    struct cc_snapshot_config config = {0};
    int rc = cc_manifest_check_blobs(registry, repository, manifest, err);
    if (rc == 0)
        rc = cc_snapshot_read_config(registry, repository, manifest, &config, err);
    if (rc != 0)
        return rc;
    *ret = (struct cc_snapshot_facts){.hypervisor = cc_text_or(config.hypervisor, "")};
    if (!cc_rfc3339_parse(cc_strmap_text(&manifest->annotations, CC_ANNOTATION_SAVED), &ret->created))
        cc_ignore(cc_rfc3339_parse(config.created_at, &ret->created), "it stays unset");
    for (size_t i = 0; i < manifest->layer_count; i++)
        if (ckd_add(&ret->stored_bytes, ret->stored_bytes, manifest->layers[i].size))
            return cc_err_set(err, CC_PROTOCOL, "the sizes of the layers are not plausible");
    if (!cc_parse_int64(cc_strmap_text(&manifest->annotations, CC_ANNOTATION_UPLOADED_BYTES), 0, INT64_MAX,
                        &ret->uploaded_bytes))
        ret->uploaded_bytes = ret->stored_bytes;
    return 0;
}

/* --- a blob that the registry does not mount ---------------------------------------------------------------------- */

#define RELAY_BYTES ((size_t)256 * 1024)

/* One buffer, which the download fills and the upload empties in turn. */
struct relay {
    const struct cc_registry *registry;
    const char *from, *to;
    const struct cc_descriptor *blob;
    struct cc_event filled, emptied;
    size_t start, end;
    bool is_complete; /* the download has verified the blob */
    char bytes[RELAY_BYTES];
};

static CC_YIELDS int relay_write(void *ctx, const void *bytes, size_t count, struct cc_err *err) {
    struct relay *relay = ctx;
    for (const char *at = bytes; count > 0;) {
        int rc = cc_event_wait(&relay->emptied, err);
        if (rc != 0)
            return rc;
        relay->start = 0;
        relay->end = count < RELAY_BYTES ? count : RELAY_BYTES;
        memcpy(relay->bytes, at, relay->end);
        at += relay->end;
        count -= relay->end;
        cc_event_clear(&relay->emptied);
        cc_event_set(&relay->filled);
    }
    return 0;
}

static CC_YIELDS int relay_read(void *ctx, void *bytes, size_t capacity, size_t *ret_count, struct cc_err *err) {
    struct relay *relay = ctx;
    int rc = cc_event_wait(&relay->filled, err);
    if (rc != 0)
        return rc;
    *ret_count = relay->end - relay->start < capacity ? relay->end - relay->start : capacity;
    memcpy(bytes, relay->bytes + relay->start, *ret_count);
    relay->start += *ret_count;
    if (relay->start == relay->end && !relay->is_complete) {
        cc_event_clear(&relay->filled);
        cc_event_set(&relay->emptied);
    }
    return 0;
}

static CC_YIELDS int download(void *arg, struct cc_err *err) {
    struct relay *relay = arg;
    int rc = relay->registry->ops->get_blob(relay->registry->ctx, relay->from, relay->blob->digest, relay->blob->size,
                                            &(struct cc_writer){relay_write, relay}, err);
    relay->is_complete = rc == 0;
    if (rc == 0)
        cc_event_set(&relay->filled);
    return rc;
}

static CC_YIELDS int upload(void *arg, struct cc_err *err) {
    struct relay *relay = arg;
    return relay->registry->ops->put_blob(relay->registry->ctx, relay->to, relay->blob->digest, relay->blob->size,
                                          &(struct cc_reader){relay_read, relay}, NULL, true, err);
}

static CC_YIELDS int stream(const struct cc_registry *registry, const char *from, const struct cc_descriptor *blob,
                            const char *to, struct cc_err *err) {
    struct relay *relay = CC_NEW(struct relay);
    struct cc_group group;
    relay->registry = registry;
    relay->from = from;
    relay->to = to;
    relay->blob = blob;
    cc_event_set(&relay->emptied);
    cc_group_init(&group, 0);
    cc_ignore(cc_group_go(&group, "download blob", download, relay, NULL), "the error comes with the wait");
    cc_ignore(cc_group_go(&group, "upload blob", upload, relay, NULL), "the error comes with the wait");
    int rc = cc_group_wait(&group, err);
    free(relay);
    return rc;
}

/* --- all blobs ---------------------------------------------------------------------------------------------------- */

#define BLOBS_AT_ONCE 8

struct blob_copy {
    const struct cc_registry *registry;
    const char *from, *to;
    const struct cc_manifest *manifest;
    bool is_refused;       /* by the registry, to mount_only */
    struct cc_mutex relay; /* a stream takes two connections, so several could wait for each other's */
};

static CC_YIELDS int mount_only(void *ctx, const struct cc_descriptor *blob, struct cc_err *err) {
    struct blob_copy *copy = ctx;
    bool is_mounted = false;
    int rc =
        copy->is_refused ? 0 : cc_registry_mount(copy->registry, copy->to, blob->digest, copy->from, &is_mounted, err);
    copy->is_refused |= !is_mounted;
    return rc;
}

static CC_YIELDS int mount_or_stream(void *ctx, const struct cc_descriptor *blob, struct cc_err *err) {
    struct blob_copy *copy = ctx;
    const struct cc_registry *registry = copy->registry;
    bool is_there = false;
    int rc = registry->ops->mount_blob
                 ? registry->ops->mount_blob(registry->ctx, copy->to, blob->digest, copy->from, &is_there, err)
                 : 0;
    if (rc == 0 && !is_there)
        rc = registry->ops->has_blob(registry->ctx, copy->to, blob->digest, &is_there, err);
    if (rc != 0 || is_there)
        return rc;
    rc = cc_mutex_lock(&copy->relay, err);
    if (rc != 0)
        return rc;
    rc = stream(registry, copy->from, blob, copy->to, err);
    cc_mutex_unlock(&copy->relay);
    return rc;
}

/* --- the whole ---------------------------------------------------------------------------------------------------- */

static CC_YIELDS int write_tag(const struct blob_copy *copy, const char *tag, char ret_digest[CC_DIGEST_BYTES],
                               struct cc_err *err) {
    const struct cc_registry *registry = copy->registry;
    struct cc_buf bytes cc_cleanup(cc_buf_done);
    cc_buf_init(&bytes, CC_MANIFEST_BYTES_MAX);
    cc_snapshot_manifest_encode(copy->manifest, &bytes);
    int rc = cc_buf_check(&bytes, "manifest", err);
    if (rc == 0)
        rc =
            registry->ops->put_manifest(registry->ctx, copy->to, tag, CC_TYPE_OCI_MANIFEST, bytes.data, bytes.len, err);
    if (rc != 0)
        return rc;
    cc_digest_of(bytes.data, bytes.len, ret_digest);
    rc = cc_snapshot_read_back(registry, copy->to, tag, ret_digest, err);
    if (rc == CC_CONFLICT || rc == CC_NOT_FOUND)
        return cc_err_set(err, CC_UNAVAILABLE, "the registry accepted the manifest of %s:%s, but does not name it",
                          copy->to, tag);
    return rc;
}

static int name_copy(int rc, const struct blob_copy *copy, const char *tag, struct cc_err *err) {
    if (rc != 0)
        cc_err_wrap(err, "copy a snapshot of %s to %s:%s", copy->from, copy->to, tag);
    return rc;
}

int cc_snapshot_copy(const struct cc_registry *registry, const char *from_repository,
                     const struct cc_manifest *manifest, const char *repository, const char *tag,
                     char ret_digest[CC_DIGEST_BYTES], struct cc_err *err) {
    struct blob_copy copy = {.registry = registry, .from = from_repository, .to = repository, .manifest = manifest};
    int rc = cc_manifest_check_blobs(registry, from_repository, manifest, err);
    if (rc == 0 && strcmp(from_repository, repository) != 0)
        rc = cc_manifest_for_each_blob(manifest, BLOBS_AT_ONCE, mount_or_stream, &copy, err);
    if (rc == 0)
        rc = write_tag(&copy, tag, ret_digest, err);
    return name_copy(rc, &copy, tag, err);
}

int cc_snapshot_copy_unchecked(const struct cc_registry *registry, const char *from_repository,
                               const struct cc_manifest *manifest, const char *repository, const char *tag,
                               char ret_digest[CC_DIGEST_BYTES], struct cc_err *err) {
    struct blob_copy copy = {.registry = registry, .from = from_repository, .to = repository, .manifest = manifest};
    struct cc_err failure = {0};
    int rc = cc_manifest_for_each_blob(manifest, BLOBS_AT_ONCE, mount_only, &copy, &failure);
    if (rc == 0 && !copy.is_refused)
        rc = write_tag(&copy, tag, ret_digest, &failure);
    if (rc == 0 ? copy.is_refused : failure.status == 400 || cc_err_is_blob_unknown(&failure))
        return cc_snapshot_copy(registry, from_repository, manifest, repository, tag, ret_digest, err);
    if (rc != 0 && err)
        *err = failure;
    return name_copy(rc, &copy, tag, err);
}
