#include "store/pins.h"

#include <string.h>

#include "base/text.h"
#include "oci/media_types.h"
#include "oci/reference.h"
#include "oci/snapshot.h"

CC_YIELDS static int read_own(const struct cc_registry *registry, const struct cc_snapshot_owner *user,
                              const char *vm_name, const char *reference, struct cc_manifest_bytes *ret,
                              struct cc_err *err) {
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = NULL;
    struct cc_snapshot_owner owner;
    int rc = registry->ops->get_manifest(registry->ctx, vm_name, reference, ret, err);
    if (rc == 0)
        rc = cc_manifest_parse(ret->body.data, ret->body.len, &manifest, err);
    if (rc != 0)
        return rc;
    cc_snapshot_owner_parse(&manifest->annotations, &owner);
    const char *refusal = cc_snapshot_owner_refusal(&owner, user, &manifest->arena);
    return refusal ? cc_err_set(err, CC_NOT_FOUND, "%s of %s %s", reference, vm_name, refusal) : 0;
}

int op_pin(const struct cc_registry *registry, const struct cc_snapshot_owner *user, const char *vm_name,
           const char *digest, struct op_pin *ret, struct cc_err *err) {
    struct cc_manifest_bytes manifest cc_cleanup(cc_manifest_bytes_done) = {0};
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    int rc = read_own(registry, user, vm_name, digest, &manifest, err);
    if (rc != 0)
        return rc;
    const char *pin = cc_arena_printf(&arena, "%.*s\n", (int)manifest.body.len, manifest.body.data);
    cc_digest_of(pin, strlen(pin), ret->digest);
    cc_digest_of(manifest.body.data, manifest.body.len, ret->pinned);
    return registry->ops->put_manifest(registry->ctx, vm_name, cc_pin_tag(digest, &arena),
                                       cc_text_or(manifest.media_type, CC_TYPE_OCI_MANIFEST), pin, strlen(pin), err);
}

int op_pin_read(const struct cc_registry *registry, const struct cc_snapshot_owner *user, const char *vm_name,
                const char *tag, struct op_pin *ret, struct cc_err *err) {
    struct cc_manifest_bytes manifest cc_cleanup(cc_manifest_bytes_done) = {0};
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    int rc = read_own(registry, user, vm_name, tag, &manifest, err);

    if (rc != 0)
        return rc;
    cc_digest_of(manifest.body.data, manifest.body.len, ret->digest);
    cc_digest_of(manifest.body.data, manifest.body.len - 1, ret->pinned);
    return cc_text_equal(tag, cc_pin_tag(ret->pinned, &arena)) ? 0 : cc_err_set(err, CC_NOT_FOUND, "%s is no pin", tag);
}

int op_read_back(const struct cc_registry *registry, const char *vm_name, const char *tag, const char *digest,
                 struct cc_err *err) {
    int rc = cc_snapshot_read_back(registry, vm_name, tag, digest, err);
    /* The controllers take CONFLICT for a lost optimistic lock and would not report it. */
    if (rc == CC_CONFLICT)
        return cc_err_set(err, CC_UNAVAILABLE, "the registry accepted the manifest, but the tag names another one");
    return rc;
}

int op_point_tag_at(const struct cc_registry *registry, const char *vm_name, const char *tag, const char *from,
                    const char *digest, struct cc_err *err) {
    struct cc_manifest_bytes manifest cc_cleanup(cc_manifest_bytes_done) = {0};
    char actual[CC_DIGEST_BYTES];
    int rc = registry->ops->get_manifest(registry->ctx, vm_name, from, &manifest, err);
    if (rc != 0)
        return rc;
    size_t bytes = manifest.body.len - (manifest.body.len > 0 && !cc_text_equal(from, digest));
    cc_digest_of(manifest.body.data, bytes, actual);
    if (!cc_text_equal(actual, digest))
        return cc_err_set(err, CC_PROTOCOL, "%s@%s is no copy of %s; delete it in the registry", vm_name, from, digest);
    rc = registry->ops->put_manifest(registry->ctx, vm_name, tag, cc_text_or(manifest.media_type, CC_TYPE_OCI_MANIFEST),
                                     manifest.body.data, bytes, err);
    struct cc_err damage = {0};
    if (rc != 0 && err->status == 400 &&
        cc_snapshot_is_unusable(cc_snapshot_check_blobs(registry, vm_name, from, &damage), &damage)) {
        *err = damage;
        return cc_err_wrap(err, "tag %s@%s as :%s (restore its blob, or delete it in the registry)", vm_name, digest,
                           tag);
    }
    if (rc == 0)
        rc = op_read_back(registry, vm_name, tag, digest, err);
    return rc == 0 ? 0 : cc_err_wrap(err, "tag %s@%s as :%s (this needs push access)", vm_name, digest, tag);
}
