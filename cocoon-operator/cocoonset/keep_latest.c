#include "cocoonset/keep_latest.h"

#include "base/text.h"
#include "obs/log.h"
#include "oci/media_types.h"
#include "oci/reference.h"
#include "oci/snapshot.h"
#include "oci/tombstone.h"

struct tagged {
    struct cc_manifest_bytes manifest;
    bool is_present;
    char digest[CC_DIGEST_BYTES];
    struct cc_wall pushed; /* by the clock of the node that pushed it; not set when unknown */
};

static void tagged_done(struct tagged *tagged) {
    cc_manifest_bytes_done(&tagged->manifest);
}

CC_YIELDS static int read_tag(const struct cc_registry *registry, const char *vm_name, const char *tag,
                              struct tagged *ret, struct cc_err *err) {
    struct cc_manifest *parsed cc_cleanup(cc_manifest_free_p) = NULL;
    const struct cc_buf *body = &ret->manifest.body;
    struct cc_wall pushed;
    int rc = registry->ops->get_manifest(registry->ctx, vm_name, tag, &ret->manifest, err);
    if (rc != 0)
        return rc == CC_NOT_FOUND ? 0 : rc;
    ret->is_present = !cc_bytes_are_tombstone(body->data, body->len);
    cc_digest_of(body->data, body->len, ret->digest);
    if (ret->is_present && cc_manifest_parse(body->data, body->len, &parsed, NULL) == 0 &&
        cc_rfc3339_parse(cc_strmap_text(&parsed->annotations, CC_ANNOTATION_CREATED), &pushed))
        ret->pushed = pushed;
    return 0;
}

/* The VM ran on after a wake whose tag was never reclaimed, and its node saved it for this deletion. The times come
 * from three clocks, so only a clear distance counts; a `:latest` from long before the deletion is that of another VM.
 */
static bool is_superseded(const struct tagged *hibernate, const struct tagged *latest, struct cc_wall deleted) {
    int64_t margin_ns = (int64_t)OP_CLOCK_MARGIN_MS * CC_NS_PER_MS;
    return cc_wall_is_set(hibernate->pushed) && cc_wall_is_set(latest->pushed) &&
           latest->pushed.ns / 2 - hibernate->pushed.ns / 2 > margin_ns / 2 && /* halved against overflow */
           latest->pushed.ns >= deleted.ns - margin_ns;
}

CC_YIELDS static int put_latest(const struct cc_registry *registry, const char *vm_name, const struct tagged *source,
                                struct cc_err *err) {
    const struct cc_manifest_bytes *manifest = &source->manifest;
    int rc = registry->ops->put_manifest(registry->ctx, vm_name, CC_TAG_LATEST,
                                         cc_text_or(manifest->media_type, CC_TYPE_OCI_MANIFEST), manifest->body.data,
                                         manifest->body.len, err);
    if (rc == 0)
        rc = cc_snapshot_read_back(registry, vm_name, CC_TAG_LATEST, source->digest, err);
    /* The controller takes CONFLICT for a lost optimistic lock and would not report it. */
    if (rc == CC_CONFLICT)
        return cc_err_set(err, CC_UNAVAILABLE, "the registry accepted the manifest, but the tag names another one");
    if (rc == 0)
        cc_log_info("hibernate snapshot kept as latest", CC_KV("vm", vm_name), CC_KV("digest", source->digest));
    return rc;
}

int op_keep_as_latest(const struct cc_registry *registry, const char *vm_name, struct cc_wall deleted,
                      struct cc_err *err) {
    struct tagged hibernate cc_cleanup(tagged_done) = {0};
    struct tagged latest cc_cleanup(tagged_done) = {0};
    int rc = read_tag(registry, vm_name, CC_TAG_HIBERNATE, &hibernate, err);
    if (rc == 0 && hibernate.is_present)
        rc = read_tag(registry, vm_name, CC_TAG_LATEST, &latest, err);
    if (rc == 0 && hibernate.is_present && !cc_text_equal(hibernate.digest, latest.digest) &&
        !is_superseded(&hibernate, &latest, deleted))
        rc = put_latest(registry, vm_name, &hibernate, err);
    if (rc != 0)
        return cc_err_wrap(err, "tag it :%s first (this needs push access; spec.snapshotPolicy: never discards it)",
                           CC_TAG_LATEST);
    return 0;
}
