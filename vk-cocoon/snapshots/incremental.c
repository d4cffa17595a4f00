#include "snapshots/incremental.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/alloc.h"
#include "base/text.h"
#include "obs/log.h"
#include "oci/late_write.h"
#include "oci/pack_check.h"
#include "oci/reference.h"
#include "snapshots/open_addresses.h"
#include "snapshots/snapshots_internal.h"

#define SMALL_PACK_MIB 16

void vk_snapshots_forget_packs(struct vk_snapshots *snapshots, const char *vm_name) {
    cc_pack_cache_forget(&snapshots->cache, vm_name);
}

void vk_snapshots_trim_packs(struct vk_snapshots *snapshots) {
    cc_pack_cache_trim(&snapshots->cache);
}

/* --- bases -------------------------------------------------------------------------------------------------------- */

/* what: a literal. */
static void warn(const struct vk_base *base, const char *what, const struct cc_err *err) {
    if (err->code != CC_CANCELED)
        cc_log_warn(what, CC_KV("repository", base->repository), CC_KV("tag", base->tag), CC_KV("error", err->msg));
}

static void note_failed_write(struct vk_base *base, const char *what, const struct cc_err *err) {
    base->may_arrive_late = err->code == CC_CANCELED || cc_write_may_arrive_late(err);
    base->failure = *err;
    warn(base, what, err);
}

void vk_base_read(struct vk_snapshots *snapshots, const char *repository, const char *tag, struct vk_base *ret) {
    struct cc_err err = {0};

    *ret = (struct vk_base){.repository = repository, .tag = tag};
    ret->is_known = cc_base_tag_read(&snapshots->registry, repository, tag, &ret->found, &err) == 0;
    if (!ret->is_known)
        warn(ret, "base could not be read; if that persists, delete its tag", &err);
}

bool vk_base_read_locked(struct vk_snapshots *snapshots, const char *repository, const char *tag, struct vk_base *ret) {
    char *name cc_cleanup(cc_free_p) = cc_xasprintf("%s:%s", repository, tag);

    if (vk_gate_enter(&snapshots->base_gate, name, &(struct cc_err){0}) != 0)
        return false;
    vk_base_read(snapshots, repository, tag, ret);
    return true;
}

void vk_base_unlock(struct vk_snapshots *snapshots, const struct vk_base *base) {
    char *name cc_cleanup(cc_free_p) = cc_xasprintf("%s:%s", base->repository, base->tag);

    vk_gate_leave(&snapshots->base_gate, name);
}

void vk_base_done(struct vk_base *base) {
    cc_base_tag_done(&base->found);
}

const char *vk_base_key(const struct vk_base *base) {
    return base->found.manifest ? cc_manifest_key(base->found.manifest) : NULL;
}

static struct cc_page_table *open_base(struct vk_snapshots *snapshots, const struct vk_base *base, const char *target,
                                       const char *vm_name, enum cc_base_check check, bool *has_skipped) {
    struct vk_meter meter = vk_meter_begin(snapshots, vm_name, "checking the base", true);
    const struct cc_base_options options = {.repository = base->repository,
                                            .target = target,
                                            .spool_directory = snapshots->spool_directory,
                                            .cache = snapshots->cache,
                                            .check = base->is_fresh ? CC_BASE_CHECK_SIZE : check,
                                            .checked = snapshots->checked_packs,
                                            .has_skipped = has_skipped,
                                            .counts = &meter.counts};
    struct cc_page_table *pages = NULL;
    struct cc_err err = {0};
    uint32_t left_out = 0;

    if (base->found.kind != CC_BASE_TAG_BASE && !vk_base_key(base))
        return NULL;
    if (cc_base_open(&snapshots->registry, base->found.manifest, &options, &pages, &left_out, &err) != 0)
        warn(base, "base cannot be used, all pages are uploaded", &err);
    vk_meter_count(snapshots->moved_bytes, "checked", meter.counts.fetched_bytes);
    vk_meter_count(snapshots->base_uses, !pages ? "unusable" : left_out > 0 ? "partial" : "intact", 1);
    return pages;
}

struct cc_page_table *vk_base_open(struct vk_snapshots *snapshots, const struct vk_base *base, const char *target,
                                   const char *vm_name, bool *has_skipped) {
    enum cc_base_check check =
        snapshots->base_check == CC_BASE_CHECK_DEFERRED && !has_skipped ? CC_BASE_CHECK_CONTENT : snapshots->base_check;

    return open_base(snapshots, base, target, vm_name, check, has_skipped);
}

struct cc_page_table *vk_base_open_daily(struct vk_snapshots *snapshots, const struct vk_base *base, const char *target,
                                         const char *vm_name) {
    return open_base(snapshots, base, target, vm_name, CC_BASE_CHECK_DAILY, NULL);
}

/* Without this, a registry that keeps untagged manifests would keep every pack for ever. */
static void release(struct vk_snapshots *snapshots, const struct vk_base *replaced) {
    struct cc_err err = {0};

    if (cc_base_tag_release(&snapshots->registry, replaced->repository, &replaced->found, &err) != 0)
        warn(replaced, "the manifest of a replaced base stays until untagged manifests are collected", &err);
}

/* --- pushes ------------------------------------------------------------------------------------------------------- */

struct push {
    struct vk_base_content content;
    const struct cc_push_fence *before_repeat;
    bool as_base, defers_repack;
    struct cc_page_table *pages; /* for the first attempt */
    struct cc_snapshot_key key;  /* without a name: not encrypted */
};

static int push_pages(struct vk_snapshots *snapshots, const struct cc_snapshot_push_options *snapshot, void *ctx,
                      struct cc_snapshot_push_result *ret, struct cc_err *err) {
    struct push *push = ctx;
    const char *activity = push->as_base ? "uploading a shared base" : "comparing and uploading";
    struct vk_export export = {.snapshot = push->content.snapshot,
                               .meter = vk_meter_begin(snapshots, push->content.vm_name, activity, true)};
    const struct cc_pages_push_options options = {
        .snapshot = *snapshot,
        .cache = snapshots->cache,
        .as_base = push->as_base,
        .defers_repack = push->defers_repack,
        .pace = push->content.pace,
        .key = *push->key.name ? &push->key : NULL,
        .store_directory = export.snapshot ? snapshots->store_directory : NULL,
        .store_progress = &export.meter.counts,
        .blob_bytes_max = (snapshots->needs_small_packs ? SMALL_PACK_MIB : snapshots->chunk_mib) << 20};
    const struct cc_archive_source archive = {vk_export_open, vk_export_close, &export};
    const struct cc_snapshot_pull_options source = {.repository = snapshot->repository,
                                                    .tag = push->content.digest,
                                                    .spool_directory = snapshots->spool_directory,
                                                    .counts = &export.meter.counts};
    int rc = export.snapshot
                 ? cc_pages_push(&snapshots->registry, &options, &archive, cc_take(push->pages), ret, err)
                 : cc_pages_convert(&snapshots->registry, &source, &options, cc_take(push->pages), ret, err);

    vk_meter_count(snapshots->moved_bytes, "uploaded", ret->uploaded_bytes);
    vk_meter_count(snapshots->moved_bytes, "reused", ret->bytes - ret->uploaded_bytes);
    vk_meter_count(snapshots->repacks, NULL, ret->repacked);
    return rc;
}

/* No registry states the size of the largest upload that it takes. */
static int push_once(struct vk_snapshots *snapshots, const struct cc_snapshot_push_options *snapshot, void *ctx,
                     struct cc_snapshot_push_result *ret, struct cc_err *err) {
    bool had_small_packs = snapshots->needs_small_packs;
    int rc = push_pages(snapshots, snapshot, ctx, ret, err);

    if (rc == 0 || had_small_packs || !err || err->status != CC_REGISTRY_TOO_LARGE)
        return rc;
    cc_log_warn("the registry refuses large packs, pushing again with small ones",
                CC_KV("repository", snapshot->repository), CC_KV("error", err->msg));
    snapshots->needs_small_packs = true;
    return push_pages(snapshots, snapshot, ctx, ret, err);
}

/* A snapshot is durable only together with its key, which may have been deleted during the upload. */
static int push_encrypted(struct vk_snapshots *snapshots, struct cc_snapshot_push_options *options, struct push *push,
                          struct cc_snapshot_push_result *ret, struct cc_err *err) {
    struct cc_snapshot_key stored;
    int rc = vk_keys_current(&snapshots->keys, push->content.namespace, &push->key, err);

    if (rc == 0)
        rc = vk_push_verified(snapshots, options, push_once, push, push->before_repeat, ret, err);
    cc_page_table_free(cc_take(push->pages));
    return rc != 0 ? rc : vk_keys_get_durable(&snapshots->keys, push->key.name, &stored, err);
}

/* After a failure the next push reads those packs back. */
static void trust_uploaded(struct vk_snapshots *snapshots, const char *repository, const char *digest) {
    struct cc_base_tag pushed cc_cleanup(cc_base_tag_done) = {0};

    if (cc_base_tag_read(&snapshots->registry, repository, digest, &pushed, &(struct cc_err){0}) == 0 &&
        pushed.manifest)
        cc_checked_packs_add_uploaded(snapshots->checked_packs, repository, pushed.manifest);
}

static int run(struct vk_snapshots *snapshots, struct cc_snapshot_push_options *options, struct push *push,
               struct cc_snapshot_push_result *ret, struct cc_err *err) {
    char bytes[32], uploaded[32];
    /* The base of a plain template shows nothing that the template does not, and serves all namespaces. */
    bool is_encrypted = snapshots->keys.mode == CC_ENCRYPTION_ENCRYPT && push->content.snapshot;

    options->from_node = snapshots->node_name;
    options->spool_directory = snapshots->spool_directory;
    options->annotations = push->content.annotations;
    int rc = is_encrypted ? push_encrypted(snapshots, options, push, ret, err)
                          : vk_push_verified(snapshots, options, push_once, push, push->before_repeat, ret, err);

    if (rc != 0)
        return rc;
    trust_uploaded(snapshots, options->repository, ret->digest);
    snprintf(bytes, sizeof bytes, "%" PRId64, ret->bytes);
    snprintf(uploaded, sizeof uploaded, "%" PRId64, ret->uploaded_bytes);
    cc_log_info("snapshot pushed", CC_KV("repository", options->repository), CC_KV("tag", options->tag),
                CC_KV("digest", ret->digest), CC_KV("bytes", bytes), CC_KV("uploaded", uploaded));
    return 0;
}

struct manifest_write {
    const struct cc_push_fence *fence;
    bool has_begun;
};

CC_YIELDS static int begin_manifest_write(void *ctx, struct cc_err *err) {
    struct manifest_write *write = ctx;
    int rc = write->fence ? write->fence->check(write->fence->ctx, err) : 0;

    write->has_begun |= rc == 0;
    return rc;
}

void vk_base_replace(struct vk_snapshots *snapshots, struct vk_base *base, const struct vk_base_content *content,
                     struct cc_page_table *take_pages) {
    struct manifest_write write = {.fence = content->fence};
    const struct cc_push_fence fence = {begin_manifest_write, &write};
    struct cc_snapshot_push_options options = {
        .repository = base->repository, .tag = base->tag, .base_image = content->base_image, .fence = &fence};
    struct cc_snapshot_push_result result = {0};
    struct cc_err err = {0};

    if (run(snapshots, &options, &(struct push){.content = *content, .as_base = true, .pages = take_pages}, &result,
            &err) != 0) {
        note_failed_write(base, "base not pushed", &err);
        base->may_arrive_late &= write.has_begun;
        return;
    }
    release(snapshots, base);
    vk_base_done(base);
    vk_base_read(snapshots, options.repository, options.tag, base);
    base->is_fresh = cc_text_equal(base->found.digest, result.digest);
}

int vk_snapshots_push_pages(struct vk_snapshots *snapshots, const struct vk_push_target *target,
                            struct cc_page_table *take_pages, struct vk_base *own_base, struct cc_err *err) {
    const char *vm_name = target->vm_name;
    char *open_addresses cc_cleanup(cc_free_p) = vk_open_addresses_load(snapshots, target->snapshot);
    struct cc_snapshot_push_options options = {.repository = vm_name,
                                               .tag = target->tag,
                                               .base_image = target->base_image,
                                               .fence = target->fence,
                                               .open_addresses = open_addresses};
    struct push push = {.content = {.snapshot = target->snapshot,
                                    .annotations = target->annotations,
                                    .vm_name = vm_name,
                                    .namespace = target->namespace},
                        .before_repeat = target->before_repeat,
                        .defers_repack = target->defers_repack,
                        .pages = take_pages};
    struct cc_snapshot_push_result result = {0};
    struct cc_err why = {0};
    int rc = run(snapshots, &options, &push, &result, err);

    if (rc != 0)
        return rc;
    if (target->ret_digest)
        snprintf(target->ret_digest, CC_DIGEST_BYTES, "%s", result.digest);
    snapshots->progress.pushes +=
        cc_text_equal(target->tag, CC_TAG_HIBERNATE) || cc_text_equal(target->tag, CC_TAG_LATEST);
    if (own_base && cc_base_tag_write(&snapshots->registry, vm_name, own_base->tag, result.digest, &why) != 0)
        note_failed_write(own_base, "base not written, the next hibernate uploads more", &why);
    else if (own_base)
        release(snapshots, own_base);
    return 0;
}

int vk_snapshots_push(struct vk_snapshots *snapshots, const struct vk_push_target *target, struct cc_err *err) {
    if (!snapshots->has_registry)
        return cc_err_set(err, CC_UNSUPPORTED, "push snapshot %s: no registry is configured", target->vm_name);
    return vk_snapshots_push_pages(snapshots, target, NULL, NULL, err);
}
