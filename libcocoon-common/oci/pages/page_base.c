/* Bases: their tags, and the check of their packs before a push relies on them. */
#include <inttypes.h>
#include <string.h>

#include "base/alloc.h"
#include "obs/log.h"
#include "oci/encryption.h"
#include "oci/manifest_use.h"
#include "oci/media_types.h"
#include "oci/pack_check.h"
#include "oci/page_fetch.h"
#include "oci/pages.h"
#include "oci/snapshot_config.h"
#include "oci/snapshot_internal.h"
#include "oci/throttle.h"
#include "oci/tombstone.h"

/* --- tags --------------------------------------------------------------------------------------------------------- */

int cc_base_tag_read(const struct cc_registry *registry, const char *repository, const char *tag,
                     struct cc_base_tag *ret, struct cc_err *err) {
    struct cc_manifest_bytes bytes cc_cleanup(cc_manifest_bytes_done) = {0};
    *ret = (struct cc_base_tag){0};
    int rc = registry->ops->get_manifest(registry->ctx, repository, tag, &bytes, err);
    if (rc)
        return rc == CC_NOT_FOUND ? 0 : rc;
    if (cc_bytes_are_tombstone(bytes.body.data, bytes.body.len) ||
        cc_manifest_parse(bytes.body.data, bytes.body.len, &ret->manifest, NULL) != 0)
        return 0;
    cc_digest_of(bytes.body.data, bytes.body.len, ret->digest);
    ret->kind = strcmp(ret->manifest->artifact_type, CC_TYPE_BASE_V3) == 0 ? CC_BASE_TAG_BASE : CC_BASE_TAG_OTHER;
    return 0;
}

void cc_base_tag_done(struct cc_base_tag *tag) {
    cc_manifest_free(tag->manifest);
    *tag = (struct cc_base_tag){0};
}

int cc_base_tag_write(const struct cc_registry *registry, const char *repository, const char *tag, const char *digest,
                      struct cc_err *err) {
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = NULL;
    struct cc_buf bytes cc_cleanup(cc_buf_done);
    bool is_index = false;
    cc_buf_init(&bytes, CC_MANIFEST_BYTES_MAX);
    int rc = cc_snapshot_fetch_manifest(registry, repository, digest, &is_index, NULL, &manifest, err);
    if (rc)
        return rc;
    if (!cc_annotations_are_v3(&manifest->annotations))
        return cc_err_set(err, CC_UNSUPPORTED, "the snapshot does not have format v3");
    manifest->artifact_type = CC_TYPE_BASE_V3;
    cc_snapshot_manifest_encode(manifest, &bytes);
    rc = cc_buf_check(&bytes, "manifest", err);
    const struct cc_manifest_write write = {
        .repository = repository, .tag = tag, .bytes = bytes.data, .count = bytes.len};
    return rc ? rc : cc_throttle_put_manifest(registry, &write, err);
}

int cc_base_tag_take_snapshot(struct cc_base_tag *tag, struct cc_manifest **ret, char ret_digest[CC_DIGEST_BYTES],
                              struct cc_err *err) {
    struct cc_buf bytes cc_cleanup(cc_buf_done);
    cc_buf_init(&bytes, CC_MANIFEST_BYTES_MAX);
    *ret = tag->kind == CC_BASE_TAG_BASE ? cc_take(tag->manifest) : NULL;
    if (!*ret)
        return 0;
    (*ret)->artifact_type = CC_TYPE_SNAPSHOT_V3;
    cc_snapshot_manifest_encode(*ret, &bytes);
    cc_digest_of(bytes.data, bytes.len, ret_digest);
    return cc_buf_check(&bytes, "manifest", err);
}

int cc_base_tag_release(const struct cc_registry *registry, const char *repository, const struct cc_base_tag *replaced,
                        struct cc_err *err) {
    bool is_used = true;
    if (replaced->kind != CC_BASE_TAG_BASE)
        return 0;
    int rc = cc_manifest_is_used(registry, repository, replaced->digest, NULL, &is_used, err);
    return rc || is_used ? rc : registry->ops->delete_manifest(registry->ctx, repository, replaced->digest, err);
}

/* --- packs -------------------------------------------------------------------------------------------------------- */

struct opening {
    const struct cc_base_options *options;
    struct cc_page_source target; /* where the packs are read */
    struct cc_page_table *table;
    uint32_t *left_out;
    struct cc_semaphore *reads; /* of whole packs */
};

static CC_NO_YIELD int discard(void *ctx CC_UNUSED, const void *bytes CC_UNUSED, size_t count CC_UNUSED,
                               struct cc_err *err CC_UNUSED) {
    return 0;
}

static CC_YIELDS int mount(const struct opening *opening, const char *digest, struct cc_err *err) {
    const struct cc_registry *registry = opening->target.registry;
    const struct cc_base_options *options = opening->options;
    bool is_mounted = strcmp(options->repository, options->target) == 0;
    int rc =
        is_mounted ? 0 : cc_registry_mount(registry, options->target, digest, options->repository, &is_mounted, err);
    return rc || is_mounted ? rc : cc_err_set(err, CC_PROTOCOL, "the registry did not mount blob %s", digest);
}

/* ECR serves a mounted blob only once a manifest in the target repository names it. If the target does not serve the
 * first mounted blob, the packs are read from the source repository, and the push checks them in the target after it
 * has written its manifest. */
static CC_YIELDS int choose_repository(struct opening *opening, struct cc_err *err) {
    const struct cc_base_options *options = opening->options;
    const struct cc_pack *first = opening->table->packs;
    struct cc_err failure = {0};
    if (opening->table->pack_count == 0 || strcmp(options->repository, options->target) == 0)
        return 0;
    int rc = mount(opening, first->index_digest, &failure);
    if (rc == 0) {
        rc = cc_registry_check_blob(opening->target.registry, options->target, first->index_digest,
                                    cc_pack_index_bytes(first), &failure);
        opening->target.repository = rc ? options->repository : options->target;
    }
    if (cc_code_is_transient(rc) && err)
        *err = failure;
    return cc_code_is_transient(rc) ? rc : 0;
}

static CC_YIELDS int read_pack(const struct opening *opening, const struct cc_pack *pack, struct cc_err *err) {
    int rc = cc_semaphore_acquire(opening->reads, 1, err);
    if (rc)
        return rc;
    rc = cc_page_fetch_blob(&opening->target, pack->digest, pack->bytes, &(struct cc_writer){discard, NULL}, err);
    cc_semaphore_release(opening->reads, 1);
    return rc;
}

/* Every kind of check accesses both the pack and its index, so their mounts need no check of their own. */
static CC_YIELDS int check_pack(const struct opening *opening, struct cc_pack *pack, struct cc_err *err) {
    const struct cc_page_source *target = &opening->target;
    int rc = mount(opening, pack->index_digest, err);
    if (rc == 0)
        rc = mount(opening, pack->digest, err);
    if (rc)
        return rc;
    const struct cc_base_options *options = opening->options;
    bool is_deferred = options->check == CC_BASE_CHECK_DEFERRED;
    if ((is_deferred || options->check == CC_BASE_CHECK_DAILY) &&
        cc_checked_packs_trust(options->checked, is_deferred ? NULL : options->target, pack->digest)) {
        if (is_deferred)
            *options->has_skipped = true;
        rc = cc_registry_check_blob(target->registry, target->repository, pack->digest, pack->bytes, err);
    } else if (options->check != CC_BASE_CHECK_SIZE) {
        rc = read_pack(opening, pack, err);
        if (rc == 0 || rc == CC_PROTOCOL)
            cc_checked_packs_put(options->checked, options->target, pack->digest, rc == 0);
    } else {
        rc = cc_registry_check_blob(target->registry, target->repository, pack->digest, pack->bytes, err);
        if (rc == 0)
            rc = cc_registry_check_blob(target->registry, target->repository, pack->index_digest,
                                        cc_pack_index_bytes(pack), err);
    }
    return rc ? rc : cc_page_fetch_index(target, opening->table, pack, err);
}

/* Damage costs one pack. A registry that does not respond ends the check: it would do the same for each pack. */
static CC_YIELDS int take_pack(const void *ctx, struct cc_pack *pack, struct cc_err *err) {
    const struct opening *opening = ctx;
    struct cc_err failure = {0};
    int rc = check_pack(opening, pack, &failure);
    if (rc != CC_PROTOCOL) {
        if (rc && err)
            *err = failure;
        return rc;
    }
    if ((*opening->left_out)++ == 0)
        cc_log_warn("a pack of the base cannot be used, its pages are uploaded again",
                    CC_KV("repository", opening->options->repository), CC_KV("error", failure.msg));
    return 0;
}

static CC_YIELDS int fetch_keys(const struct cc_page_source *source, const struct cc_manifest *manifest,
                                struct cc_page_table *table, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_snapshot_config config;
    int rc = cc_snapshot_open_config(source->registry, source->repository, manifest, &arena, &config, err);
    if (rc == 0)
        cc_page_table_take_keys(table, config.layer_keys);
    return rc;
}

int cc_base_open(const struct cc_registry *registry, const struct cc_manifest *manifest,
                 const struct cc_base_options *options, struct cc_page_table **ret, uint32_t *ret_left_out,
                 struct cc_err *err) {
    struct cc_page_table *table cc_cleanup(cc_page_table_free_p) = NULL;
    struct cc_page_source source = {registry, options->repository, options->spool_directory, {0}, options->counts};
    struct cc_semaphore reads;
    struct opening opening = {.options = options, .target = source, .left_out = ret_left_out, .reads = &reads};
    cc_semaphore_init(&reads, CC_PAGE_FETCHES_AT_ONCE);
    *ret_left_out = 0;
    opening.target.repository = options->target;
    /* An index from the cache says nothing about the registry's copy. */
    if (options->check == CC_BASE_CHECK_SIZE)
        opening.target.cache = options->cache;
    int rc = cc_page_table_new(options->spool_directory, &table, err);
    opening.table = table;
    if (rc == 0)
        rc = cc_page_table_take_layers(table, manifest, err);
    if (rc == 0 && table->is_encrypted)
        rc = fetch_keys(&source, manifest, table, err);
    if (rc == 0)
        rc = choose_repository(&opening, err);
    if (rc == 0)
        rc = cc_page_table_for_each(table, take_pack, &opening, err);
    if (rc == 0)
        rc = cc_page_fetch_map(&source, &manifest->layers[0], table, err);
    if (rc == 0)
        *ret = cc_take(table);
    return rc;
}
