/* By digest, else by tag, else with a tombstone. No response to a DELETE is trusted, and no other tag is removed.
 *
 * Afterwards the tag reads as absent, and the manifest is deleted unless another tag needs it.
 *
 * A DELETE is *unsupported* when the response is 400 or 405 (with `DIGEST_INVALID`, `UNSUPPORTED`, `MANIFEST_INVALID`
 * or no code); when it is 200, 202 or 404 and a HEAD still finds the same digest on the tag; or when it is 403 while
 * the DELETE of a digest that names nothing is accepted. Any other failure is an error.
 *
 * 1. HEAD the tag and note its digest D. If it is absent, HEAD it again, because a replica may lag; absent again is
 *    success.
 * 2. Read every page of `/v2/<repo>/tags/list`, which must contain the tag, and GET each other tag. If there were any
 *    besides `hibernate` and `latest`, list again: a new tag means that the result is unknown. Read those two last,
 *    listed or not. D is *shared* if one of these manifests has or mentions digest D. A tombstone on `snapshot-<uid>`
 *    or `checkpoint-<uid>` is deleted by its digest. If it stays, the registry deletes no tagged manifest, and the
 *    remaining tags of that form are not read.
 * 3. If D is known not to be shared, DELETE D. If the tag no longer names D, the deletion is complete.
 * 4. If step 2 or 3 timed out, lost its response or got 429 or 502 to 504, fail: a write to the tag that arrives late
 *    would remove the next push. Otherwise DELETE the tag. If that is unsupported and step 2 or 3 ended in an error,
 *    fail with that error.
 * 5. If it is unsupported, upload the blob `{}` and PUT a tombstone onto the tag: a manifest of artifactType
 *    `application/vnd.cocoonstack.tombstone.v1+json` with a random annotation, hence a digest of its own. - D is
 *    shared: DELETE the tombstone's digest. If that is refused, PUT the original manifest back and fail. After a 401 or
 *    a transient error, fail and leave the tombstone to its next reader. - D is not shared, or that DELETE is
 *    unsupported: the tombstone stays, with the annotation `cocoonstack.tombstone.permanent: "true"`. Readers do not
 *    try to delete such a tombstone.
 * 6. If D was not shared, repeat step 2, DELETE D and HEAD D. A failure here is a warning that storage was not freed.
 *
 * The tag is read again before each write to it. A digest other than D is a newer push: it stays, and the deletion
 * counts as done. Registries have no conditional writes, so a write that arrives between the last read and the DELETE
 * or PUT is not protected. */
#include "oci/delete_tag.h"

#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "obs/log.h"
#include "oci/late_write.h"
#include "oci/manifest_use.h"
#include "oci/media_types.h"
#include "oci/tombstone.h"

struct deletion {
    const struct cc_registry *registry;
    const char *repository, *tag;
    char digest[CC_DIGEST_BYTES]; /* what the tag named at the start */
    bool is_shared;               /* another tag needs that manifest */
    bool has_tombstone;           /* the registry deletes the tag neither by name nor with its manifest */
    bool is_by_name;              /* it has come to requests that do not name the manifest */
    struct cc_err unknown_use;    /* why is_shared is not known; code 0 when it is */
    struct cc_err not_freed;      /* why the manifest stays although the tag is gone; code 0 when it does not */
};

static int pass_on(int rc, const struct cc_err *failure, struct cc_err *err) {
    if (rc && err)
        *err = *failure;
    return rc;
}

/* --- single requests ---------------------------------------------------------------------------------------------- */

/* ret_digest is "" when the tag is absent. The manifest is hashed when the registry sends no digest. */
static CC_YIELDS int digest_of_tag(const struct deletion *deletion, char ret_digest[CC_DIGEST_BYTES],
                                   struct cc_err *err) {
    const struct cc_registry *registry = deletion->registry;
    bool present = false;
    /* After a long wait for a throttling registry, the tag could name a newer snapshot than the caller meant. */
    CC_DEADLINE_MS(2 * CC_REGISTRY_CALL_MS);
    *ret_digest = '\0';
    int rc = registry->ops->has_manifest(registry->ctx, deletion->repository, deletion->tag, &present, ret_digest, NULL,
                                         err);
    if (rc || !present || *ret_digest)
        return rc;
    struct cc_manifest_bytes manifest cc_cleanup(cc_manifest_bytes_done) = {0};
    rc = registry->ops->get_manifest(registry->ctx, deletion->repository, deletion->tag, &manifest, err);
    if (rc == 0)
        cc_digest_of(manifest.body.data, manifest.body.len, ret_digest);
    return rc == CC_NOT_FOUND ? 0 : rc;
}

/* Another digest is a push that came meanwhile, and is not ours to remove. */
static CC_YIELDS int tag_names(const struct deletion *deletion, const char *digest, bool *ret, struct cc_err *err) {
    char current[CC_DIGEST_BYTES];
    int rc = digest_of_tag(deletion, current, err);
    *ret = rc == 0 && strcmp(current, digest) == 0;
    return rc;
}

static CC_YIELDS int send_delete(const struct deletion *deletion, const char *reference, struct cc_err *err) {
    return deletion->registry->ops->delete_manifest(deletion->registry->ctx, deletion->repository, reference, err);
}

/* Docker Hub refuses to delete a tagged manifest with the same 403 that a missing permission gives. Only the latter
 * also applies to a digest that names nothing. */
static CC_YIELDS bool has_delete_permission(const struct deletion *deletion) {
    static const char no_manifest[] = "cocoon: this is not a manifest";
    char digest[CC_DIGEST_BYTES];
    cc_digest_of(no_manifest, strlen(no_manifest), digest);
    return send_delete(deletion, digest, NULL) == 0;
}

/* Deletes `reference` and verifies that the tag no longer names `digest`. UNSUPPORTED: the registry does not delete a
 * tag this way, however it says so. */
static CC_YIELDS int delete_verified(const struct deletion *deletion, const char *reference, const char *digest,
                                     struct cc_err *failure) {
    bool remains = false;
    int rc = send_delete(deletion, reference, failure);
    if (rc == CC_DENIED && failure->status == 403 && has_delete_permission(deletion))
        return failure->code = CC_UNSUPPORTED;
    if (rc == 0)
        rc = tag_names(deletion, digest, &remains, failure);
    return remains ? cc_err_set(failure, CC_UNSUPPORTED, "the tag still exists after the DELETE") : rc;
}

/* --- tombstones --------------------------------------------------------------------------------------------------- */

struct empty_document {
    size_t read;
};

static CC_NO_YIELD int read_empty_document(void *ctx, void *bytes, size_t capacity, size_t *ret_count,
                                           struct cc_err *err) {
    struct empty_document *document = (struct empty_document *)ctx;
    (void)err;
    size_t left = strlen(CC_EMPTY_JSON) - document->read;
    *ret_count = left < capacity ? left : capacity;
    memcpy(bytes, &CC_EMPTY_JSON[document->read], *ret_count);
    document->read += *ret_count;
    return 0;
}

static int rewind_empty_document(void *ctx) {
    ((struct empty_document *)ctx)->read = 0;
    return 0;
}

static CC_YIELDS int put_empty_document(const struct deletion *deletion, struct cc_err *err) {
    struct empty_document document = {0};
    const struct cc_reader body = {read_empty_document, &document};
    return deletion->registry->ops->put_blob(deletion->registry->ctx, deletion->repository, CC_EMPTY_JSON_DIGEST,
                                             (int64_t)strlen(CC_EMPTY_JSON), &body, rewind_empty_document, false, err);
}

/* Replaces the manifest `digest` on the tag. ret_tombstone is the new digest, or "" when nothing was written because
 * the tag names something else by now. *ret_replaced: caller cc_manifest_bytes_done. */
static CC_YIELDS int put_tombstone(const struct deletion *deletion, const char *digest, bool is_permanent,
                                   struct cc_manifest_bytes *ret_replaced, char ret_tombstone[CC_DIGEST_BYTES],
                                   struct cc_err *err) {
    const struct cc_registry *registry = deletion->registry;
    struct cc_buf tombstone cc_cleanup(cc_buf_done);
    char current[CC_DIGEST_BYTES];
    cc_buf_init(&tombstone, CC_TOMBSTONE_BYTES_MAX);
    *ret_tombstone = '\0';
    int rc = put_empty_document(deletion, err);
    if (rc)
        return rc;
    /* Read right before the write, so that a push that came meanwhile stays. */
    rc = registry->ops->get_manifest(registry->ctx, deletion->repository, deletion->tag, ret_replaced, err);
    if (rc)
        return rc == CC_NOT_FOUND ? 0 : rc;
    cc_digest_of(ret_replaced->body.data, ret_replaced->body.len, current);
    if (strcmp(current, digest) != 0 && strcmp(ret_replaced->digest, digest) != 0)
        return 0;
    if (is_permanent)
        cc_tombstone_make_permanent(&tombstone);
    else
        cc_tombstone_make(&tombstone);
    rc = cc_buf_check(&tombstone, "tombstone", err);
    if (rc == 0)
        rc = registry->ops->put_manifest(registry->ctx, deletion->repository, deletion->tag, CC_TYPE_OCI_MANIFEST,
                                         tombstone.data, tombstone.len, err);
    if (rc == 0)
        cc_digest_of(tombstone.data, tombstone.len, ret_tombstone);
    return rc;
}

static CC_YIELDS int leave_tombstone(const struct deletion *deletion, const char *digest, struct cc_err *err) {
    struct cc_manifest_bytes replaced cc_cleanup(cc_manifest_bytes_done) = {0};
    char tombstone[CC_DIGEST_BYTES];
    int rc = put_tombstone(deletion, digest, true, &replaced, tombstone, err);
    if (rc)
        cc_err_wrap(err, "the registry does not delete tags, and a tombstone could not be pushed");
    return rc;
}

/* A deletion that fails leaves the tag as it was. A cancelled caller must not leave that half done. */
static CC_YIELDS void put_back(const struct deletion *deletion, const struct cc_manifest_bytes *original,
                               struct cc_err *err) {
    const struct cc_registry *registry = deletion->registry;
    struct cc_err failure = {0};
    CC_SHIELD_MS(CC_REGISTRY_CALL_MS);
    int rc = registry->ops->put_manifest(registry->ctx, deletion->repository, deletion->tag,
                                         cc_text_or(original->media_type, CC_TYPE_OCI_MANIFEST), original->body.data,
                                         original->body.len, &failure);
    if (rc)
        cc_err_wrap(err, "the manifest %s could NOT be put back onto the tag (%s)", deletion->digest, failure.msg);
    cc_err_wrap(err, "deleting a tag that shares its manifest needs push and delete rights");
}

/* Lets the tag name a manifest that no other tag names, and deletes that one. */
static CC_YIELDS int delete_through_tombstone(const struct deletion *deletion, struct cc_err *err) {
    struct cc_manifest_bytes original cc_cleanup(cc_manifest_bytes_done) = {0};
    struct cc_err failure = {0};
    char tombstone[CC_DIGEST_BYTES];
    bool remains = false;
    int rc = put_tombstone(deletion, deletion->digest, false, &original, tombstone, err);
    if (rc || !*tombstone)
        return rc;
    rc = delete_verified(deletion, tombstone, tombstone, &failure);
    if (rc == CC_UNSUPPORTED)
        return leave_tombstone(deletion, tombstone, err);
    /* After a transient failure the tombstone stays: it reads as absent, and its next reader deletes it. A 401 is one,
     * since the DELETE by name has just passed with the same login. */
    bool is_transient = cc_code_is_transient(rc) || (rc == CC_DENIED && failure.status == 401);
    if (rc && !is_transient && tag_names(deletion, tombstone, &remains, NULL) == 0 && remains)
        put_back(deletion, &original, &failure);
    return pass_on(rc, &failure, err);
}

/* --- the procedure ------------------------------------------------------------------------------------------------ */

/* For a tag that DELETE by digest did not remove. by_digest: why not; code 0 when it was not tried. */
static CC_YIELDS int remove_tag_alone(struct deletion *deletion, const struct cc_err *by_digest, struct cc_err *err) {
    struct cc_err failure = {0};
    bool remains = false;
    int rc = tag_names(deletion, deletion->digest, &remains, err);
    if (!remains)
        return rc;
    deletion->is_by_name = true;
    rc = delete_verified(deletion, deletion->tag, deletion->digest, &failure);
    if (rc != CC_UNSUPPORTED)
        return pass_on(rc, &failure, err);
    if (deletion->unknown_use.code)
        return pass_on(deletion->unknown_use.code, &deletion->unknown_use, err);
    if (by_digest->code && by_digest->code != CC_UNSUPPORTED)
        return pass_on(by_digest->code, by_digest, err);
    deletion->has_tombstone = !deletion->is_shared;
    rc = deletion->is_shared ? delete_through_tombstone(deletion, err)
                             : leave_tombstone(deletion, deletion->digest, err);
    if (rc == 0)
        rc = tag_names(deletion, deletion->digest, &remains, err);
    if (rc == 0 && remains)
        return cc_err_set(err, CC_UNAVAILABLE, "the registry accepted a tombstone, but the tag is unchanged");
    return rc;
}

/* Some registries delete a manifest only once it has no tag. */
static CC_YIELDS int free_untagged(const struct deletion *deletion, struct cc_err *err) {
    const struct cc_registry *registry = deletion->registry;
    bool used = false, present = false;
    if (deletion->unknown_use.code)
        return pass_on(deletion->unknown_use.code, &deletion->unknown_use, err);
    int rc = cc_manifest_is_used(registry, deletion->repository, deletion->digest, NULL, &used, err);
    if (rc || used)
        return rc;
    rc = send_delete(deletion, deletion->digest, err);
    if (rc == 0)
        rc = registry->ops->has_manifest(registry->ctx, deletion->repository, deletion->digest, &present, NULL, NULL,
                                         err);
    return rc == 0 && present ? cc_err_set(err, CC_UNSUPPORTED, "the manifest still exists after the DELETE") : rc;
}

/* A retry is better than a write to the tag, which would remove the next push if it arrived late. A 500, or a list that
 * lacks the tag, may be all that this registry ever responds. */
static bool is_worth_a_retry(const struct cc_err *failure) {
    return cc_code_is_transient(failure->code) && (failure->code != CC_UNAVAILABLE || failure->status >= 502);
}

/* The digest goes first: one request removes the tag and frees the storage, and it cannot hit a newer push. */
static CC_YIELDS int delete_present(struct deletion *deletion, struct cc_err *err) {
    struct cc_err by_digest = {0}, failure = {0};
    int rc = cc_manifest_is_used(deletion->registry, deletion->repository, deletion->digest, deletion->tag,
                                 &deletion->is_shared, &deletion->unknown_use);
    deletion->unknown_use.code = rc;
    if (is_worth_a_retry(&deletion->unknown_use))
        return pass_on(rc, &deletion->unknown_use, err);
    if (rc == 0 && !deletion->is_shared) {
        rc = by_digest.code = delete_verified(deletion, deletion->digest, deletion->digest, &by_digest);
        if (rc == 0 || is_worth_a_retry(&by_digest))
            return pass_on(rc, &by_digest, err);
    }
    rc = remove_tag_alone(deletion, &by_digest, err);
    if (rc || deletion->is_shared)
        return rc;
    rc = failure.code = free_untagged(deletion, &failure);
    if (rc == CC_CANCELED)
        return pass_on(rc, &failure, err);
    deletion->not_freed = failure;
    return 0;
}

static void report_kept_storage(const struct deletion *deletion, struct cc_tag_deletion *ret) {
    struct cc_err warning = deletion->not_freed;
    cc_log_warn("tag deleted, but its storage was not freed", CC_KV("repository", deletion->repository),
                CC_KV("tag", deletion->tag), CC_KV("digest", deletion->digest), CC_KV("error", warning.msg));
    cc_err_wrap(&warning, "%s:%s is deleted, but its storage was not freed; remove untagged manifests in the registry",
                deletion->repository, deletion->tag);
    ret->storage_kept = true;
    snprintf(ret->message, sizeof ret->message, "%s", warning.msg);
}

/* A registry may name the same manifest by another algorithm, so its bytes decide. */
static CC_YIELDS int check_unmoved(const struct deletion *deletion, const char *expected, struct cc_err *err) {
    const struct cc_registry *registry = deletion->registry;
    struct cc_manifest_bytes manifest cc_cleanup(cc_manifest_bytes_done) = {0};
    char digest[CC_DIGEST_BYTES] = "";
    if (!expected || cc_text_equal(deletion->digest, expected))
        return 0;
    int rc = registry->ops->get_manifest(registry->ctx, deletion->repository, deletion->digest, &manifest, err);
    if (rc != 0 && rc != CC_NOT_FOUND)
        return rc;
    if (rc == 0)
        cc_digest_of(manifest.body.data, manifest.body.len, digest);
    return *digest && cc_text_equal(digest, expected)
               ? 0
               : cc_err_set(err, CC_UNAVAILABLE, "another write has moved the tag");
}

int cc_registry_delete_tag_at(const struct cc_registry *registry, const char *repository, const char *tag,
                              const char *digest, struct cc_tag_deletion *ret, struct cc_err *err) {
    struct deletion deletion = {.registry = registry, .repository = repository, .tag = tag};
    *ret = (struct cc_tag_deletion){0};
    int rc = digest_of_tag(&deletion, deletion.digest, err);
    /* A replica that lags may not show a tag that was just pushed. */
    if (rc == 0 && !*deletion.digest)
        rc = digest_of_tag(&deletion, deletion.digest, err);
    if (rc == 0 && *deletion.digest)
        rc = check_unmoved(&deletion, digest, err);
    if (rc == 0 && *deletion.digest)
        rc = delete_present(&deletion, err);
    if (rc)
        cc_err_wrap(err, "delete tag %s:%s", repository, tag);
    else if (deletion.not_freed.code)
        report_kept_storage(&deletion, ret);
    ret->may_arrive_late = rc != 0 && deletion.is_by_name && (!err || cc_write_may_arrive_late(err));
    ret->is_unsupported = rc == 0 && (deletion.has_tombstone || deletion.not_freed.code == CC_UNSUPPORTED);
    return rc;
}

int cc_registry_delete_tag_reporting(const struct cc_registry *registry, const char *repository, const char *tag,
                                     struct cc_tag_deletion *ret, struct cc_err *err) {
    return cc_registry_delete_tag_at(registry, repository, tag, NULL, ret, err);
}

int cc_registry_delete_tag(const struct cc_registry *registry, const char *repository, const char *tag,
                           struct cc_err *err) {
    struct cc_tag_deletion result;
    return cc_registry_delete_tag_reporting(registry, repository, tag, &result, err);
}
