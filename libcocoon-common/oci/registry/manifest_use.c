#include "oci/manifest_use.h"

#include <string.h>

#include "aio/for_each.h"
#include "base/alloc.h"
#include "base/text.h"
#include "oci/reference.h"
#include "oci/tombstone.h"

#define UID_BYTES 36
#define READS_AT_ONCE 8

struct search {
    const struct cc_registry *registry;
    const char *repository, *digest, *own_tag;
    bool used;
    bool keeps_tagged;  /* the registry has just declined to delete a manifest that has a tag */
    bool delete_failed; /* in a way that says nothing about that */
};

/* The daemons write these tags, so they are read whether or not the list has them yet, and as late as possible. */
static const char *const daemon_tags[] = {CC_TAG_HIBERNATE, CC_TAG_LATEST};

static bool is_daemon_tag(const char *tag) {
    return strcmp(tag, CC_TAG_HIBERNATE) == 0 || strcmp(tag, CC_TAG_LATEST) == 0;
}

static bool is_prefix_and_uid(const char *tag, const char *prefix) {
    return cc_text_starts_with(tag, prefix) && strlen(tag) == strlen(prefix) + UID_BYTES;
}

static bool is_snapshot_tag(const char *tag) {
    return is_prefix_and_uid(tag, CC_TAG_SNAPSHOT_PREFIX) || is_prefix_and_uid(tag, CC_TAG_CHECKPOINT_PREFIX);
}

/* Where tags cannot be deleted, every deleted CocoonSnapshot leaves a tombstone. Either this one can be deleted by now,
 * or it shows that no DELETE removes a tag here, so that the others need not be read. */
static CC_YIELDS void try_to_delete_tombstone(struct search *search, const char *tag, const char *digest) {
    const struct cc_registry *registry = search->registry;
    struct cc_err failure = {0};
    bool remains = false;
    int rc = registry->ops->delete_manifest(registry->ctx, search->repository, digest, &failure);
    bool is_refused = rc == CC_UNSUPPORTED || (rc == CC_DENIED && failure.status == 403);
    if (rc == 0)
        rc = registry->ops->has_manifest(registry->ctx, search->repository, tag, &remains, NULL, NULL, &failure);
    search->keeps_tagged |= is_refused || (rc == 0 && remains);
    search->delete_failed |= rc != 0 && !is_refused;
}

static CC_YIELDS int read_tag(struct search *search, const char *tag, struct cc_err *err) {
    struct cc_manifest_bytes manifest cc_cleanup(cc_manifest_bytes_done) = {0};
    char digest[CC_DIGEST_BYTES];
    if (search->used || cc_text_equal(tag, search->own_tag) || (search->keeps_tagged && is_snapshot_tag(tag)))
        return 0;
    int rc = search->registry->ops->get_manifest(search->registry->ctx, search->repository, tag, &manifest, err);
    if (rc == CC_NOT_FOUND)
        return 0;
    if (rc) {
        cc_err_wrap(err, "tag %s", tag);
        return rc;
    }
    cc_digest_of(manifest.body.data, manifest.body.len, digest);
    search->used |= strcmp(digest, search->digest) == 0 || strcmp(manifest.digest, search->digest) == 0 ||
                    memmem(manifest.body.data, manifest.body.len, search->digest, strlen(search->digest)) != NULL;
    if (!search->used && !search->delete_failed && is_snapshot_tag(tag) &&
        manifest.body.len <= CC_TOMBSTONE_BYTES_MAX && cc_bytes_are_tombstone(manifest.body.data, manifest.body.len))
        try_to_delete_tombstone(search, tag, digest);
    return 0;
}

struct batch {
    struct search *search;
    const char *const *tags;
};

static CC_YIELDS int read_numbered_tag(void *ctx, size_t number, struct cc_err *err) {
    const struct batch *batch = ctx;
    return read_tag(batch->search, batch->tags[number], err);
}

static CC_YIELDS int read_tags(struct search *search, const char *const *tags, size_t count, struct cc_err *err) {
    return cc_for_each(count, READS_AT_ONCE, read_numbered_tag, &(struct batch){search, tags}, err);
}

static CC_YIELDS int check_no_tag_was_added(const struct search *search, const struct cc_strlist *before,
                                            struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist tags = {0};
    int rc = search->registry->ops->list_tags(search->registry->ctx, search->repository, &arena, &tags, err);
    for (size_t i = 0; rc == 0 && i < tags.count; i++) {
        bool is_in_place = i < before->count && cc_text_equal(before->items[i], tags.items[i]);
        if (!is_in_place && !cc_strlist_has(before, tags.items[i]))
            rc = cc_err_set(err, CC_UNAVAILABLE, "tag %s was added while the tags were read", tags.items[i]);
    }
    return rc;
}

/* One tag of a CocoonSnapshot is read before the others, which its tombstone may make unnecessary. */
static CC_YIELDS int read_listed_tags(struct search *search, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist tags = {0}, first = {0}, later = {0};
    bool has_snapshot = false;
    int rc = search->registry->ops->list_tags(search->registry->ctx, search->repository, &arena, &tags, err);
    if (rc != 0)
        return rc;
    if (search->own_tag && !cc_strlist_has(&tags, search->own_tag))
        return cc_err_set(err, CC_UNAVAILABLE, "the registry's tag list lacks the tag itself");
    for (size_t i = 0; i < tags.count; i++) {
        const char *tag = tags.items[i];
        if (is_daemon_tag(tag) || cc_text_equal(tag, search->own_tag))
            continue;
        cc_strlist_add(has_snapshot && is_snapshot_tag(tag) ? &later : &first, &arena, tag);
        has_snapshot |= is_snapshot_tag(tag);
    }
    rc = read_tags(search, first.items, first.count, err);
    if (rc == 0)
        rc = read_tags(search, later.items, later.count, err);
    return rc == 0 && first.count > 0 && !search->used ? check_no_tag_was_added(search, &tags, err) : rc;
}

int cc_manifest_is_used(const struct cc_registry *registry, const char *repository, const char *digest,
                        const char *own_tag, bool *ret_used, struct cc_err *err) {
    struct search search = {.registry = registry, .repository = repository, .digest = digest, .own_tag = own_tag};
    int rc = read_listed_tags(&search, err);
    if (rc == 0)
        rc = read_tags(&search, daemon_tags, CC_ARRAY_LENGTH(daemon_tags), err);
    if (rc == 0)
        *ret_used = search.used;
    return rc;
}
