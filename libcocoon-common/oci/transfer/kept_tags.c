#include "oci/kept_tags.h"

#include <string.h>

#include "base/text.h"
#include "oci/media_types.h"
#include "oci/reference.h"
#include "oci/snapshot.h"
#include "oci/tombstone.h"

#define PREVIOUS_DIGITS 16
#define DISCARDED_DIGITS 10

static bool has_form(const char *tag, const char *prefix, size_t digits) {
    return cc_text_starts_with(tag, prefix) && strlen(tag) == strlen(prefix) + digits &&
           strspn(tag + strlen(prefix), "0123456789abcdef") == digits;
}

bool cc_is_kept_tag(const char *tag) {
    return cc_text_equal(tag, CC_TAG_PREVIOUS) || has_form(tag, CC_TAG_PREVIOUS "-", PREVIOUS_DIGITS) ||
           has_form(tag, "discarded-", DISCARDED_DIGITS);
}

const char *cc_previous_tag(const char *digest, struct cc_arena *arena) {
    return cc_arena_printf(arena, CC_TAG_PREVIOUS "-%.*s", PREVIOUS_DIGITS, digest + strlen("sha256:"));
}

const char *cc_earlier_latest_tag(const char *set_uid, struct cc_arena *arena) {
    char digest[CC_DIGEST_BYTES];

    cc_digest_of(set_uid, strlen(set_uid), digest);
    return cc_previous_tag(digest, arena);
}

int cc_snapshot_keep(const struct cc_registry *registry, const char *repository, const char *reference,
                     struct cc_arena *arena, const char **ret_tag, struct cc_err *err) {
    return cc_snapshot_keep_as(registry, repository, reference, NULL, arena, ret_tag, err);
}

int cc_snapshot_keep_as(const struct cc_registry *registry, const char *repository, const char *reference,
                        const char *tag, struct cc_arena *arena, const char **ret_tag, struct cc_err *err) {
    struct cc_manifest_bytes manifest cc_cleanup(cc_manifest_bytes_done) = {0};
    const struct cc_buf *body = &manifest.body;
    struct cc_err damage = {0};
    char digest[CC_DIGEST_BYTES];
    int rc = registry->ops->get_manifest(registry->ctx, repository, reference, &manifest, err);

    *ret_tag = NULL;
    if (rc != 0 || cc_bytes_are_tombstone(body->data, body->len))
        return rc == CC_NOT_FOUND ? 0 : rc;
    cc_digest_of(body->data, body->len, digest);
    tag = tag ? tag : cc_previous_tag(digest, arena);
    rc = registry->ops->put_manifest(registry->ctx, repository, tag,
                                     cc_text_or(manifest.media_type, CC_TYPE_OCI_MANIFEST), body->data, body->len, err);
    if (rc != 0 && err->status == 400 &&
        cc_snapshot_is_unusable(cc_snapshot_check_blobs(registry, repository, digest, &damage), &damage))
        return 0;
    if (rc == 0)
        rc = cc_snapshot_read_back(registry, repository, tag, digest, err);
    if (rc == CC_NOT_FOUND || rc == CC_CONFLICT)
        rc = cc_err_set(err, CC_UNAVAILABLE, "the registry has not stored the tag");
    if (rc != 0)
        return cc_err_wrap(err, "keep %s@%s as :%s", repository, digest, tag);
    *ret_tag = tag;
    return 0;
}
