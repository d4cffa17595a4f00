/* The push of a local snapshot, read back until it is durable, and the slots that pushes wait for.
 *
 * The files are read, compressed, hashed, spooled and sent concurrently. A failed upload starts again from the spool
 * (`VK_STAGING_DIR/spool`), because registries differ in what they keep of it. Spooled packs become the cache, and
 * large ones leave the page cache once they are sent. A hibernate caches only as many packs as fill 1/32 of the
 * cache, since its local snapshot has the same pages.
 *
 * A blob that the registry already reports, or mounts from another repository, is skipped only if its first byte can
 * be read: the registry's cache may still list blobs that a garbage collection has removed. The check of a snapshot
 * reads that byte with one ranged GET for each blob, whose `Content-Range` gives the size. HEAD follows only if that
 * header is missing or the read fails. Packs move four at a time, and checks and indexes eight.
 *
 * The tag is read back for up to 15 s before the VM is removed, since replicas of a registry may lag. If it is
 * absent, everything is sent once more; if it is still absent, the hibernate fails and the VM stays.
 *
 * A hibernate begins only if the spool's disk has space for the guest's memory. If the disk fills up during the
 * push, blobs that were kept only for a retry are dropped first, and then the push waits for an upload to end. */
#include <string.h>

#include "obs/log.h"
#include "oci/spool.h"
#include "snapshots/snapshots_internal.h"

#define READ_BACK_FIRST_PAUSE_MS 500
#define READ_BACK_LONGEST_PAUSE_MS 8000

static int read_export(void *ctx, void *bytes, size_t capacity, size_t *ret_count, struct cc_err *err) {
    struct vk_export *export = ctx;
    int rc = export->archive.read(export->archive.ctx, bytes, capacity, ret_count, err);

    if (rc == 0)
        vk_meter_add(&export->meter, *ret_count);
    return rc;
}

int vk_export_open(void *ctx, struct cc_reader *ret, struct cc_err *err) {
    struct vk_export *export = ctx;
    const struct vk_runtime *runtime = &export->meter.snapshots->runtime;

    *ret = (struct cc_reader){read_export, export};
    return runtime->ops->snapshot_export(runtime->ctx, export->snapshot, &export->transfer, &export->archive, err);
}

int vk_export_close(void *ctx, int rc, struct cc_err *err) {
    struct vk_export *export = ctx;
    const struct vk_runtime *runtime = &export->meter.snapshots->runtime;

    if (rc == 0)
        rc = runtime->ops->transfer_finish(runtime->ctx, export->transfer, err);
    runtime->ops->transfer_free(runtime->ctx, export->transfer);
    return rc;
}

/* A registry of several replicas may show a push a moment later, and each further push would begin that anew. */
static int read_back(struct vk_snapshots *snapshots, const struct cc_snapshot_push_options *options, const char *digest,
                     struct cc_err *err) {
    for (int64_t pause_ms = READ_BACK_FIRST_PAUSE_MS;; pause_ms *= 2) {
        int rc = cc_snapshot_read_back(&snapshots->registry, options->repository, options->tag, digest, err);

        if ((rc != CC_NOT_FOUND && rc != CC_CONFLICT) || pause_ms > READ_BACK_LONGEST_PAUSE_MS)
            return rc;
        rc = cc_sleep_ms(pause_ms, err);
        if (rc != 0)
            return rc;
    }
}

/* All of it, without asking what the registry has. why: for the log, a literal. */
static int push_again(struct vk_snapshots *snapshots, struct cc_snapshot_push_options *options, vk_push_fn once,
                      void *ctx, const struct cc_push_fence *before_repeat, const char *why, const char *reason,
                      struct cc_snapshot_push_result *ret, struct cc_err *err) {
    cc_log_warn(why, CC_KV("repository", options->repository), CC_KV("tag", options->tag), CC_KV("error", reason));
    options->force_blobs = true;
    int rc = before_repeat ? before_repeat->check(before_repeat->ctx, err) : 0;
    if (rc != 0)
        return rc;
    rc = once(snapshots, options, ctx, ret, err);
    if (rc != 0 && rc != CC_NOT_FOUND)
        return rc;
    if (rc == 0)
        rc = read_back(snapshots, options, ret->digest, err);
    /* For the caller this is a failed push, not an absent thing. */
    if (rc == CC_NOT_FOUND || rc == CC_CONFLICT)
        rc = cc_err_set(err, CC_PROTOCOL, "the registry accepted the manifest %s twice and does not name it",
                        ret->digest);
    return rc;
}

/* Decision 42: a tag is durable only when the registry names it. */
int vk_push_verified(struct vk_snapshots *snapshots, struct cc_snapshot_push_options *options, vk_push_fn once,
                     void *ctx, const struct cc_push_fence *before_repeat, struct cc_snapshot_push_result *ret,
                     struct cc_err *err) {
    struct cc_snapshot_push_result result = {0};
    struct cc_err failure = {0};
    int rc = once(snapshots, options, ctx, &result, &failure);

    /* The registry has lost a blob beyond what the push had kept to send again: asked once more, the registry would
     * claim the same. */
    if (rc != 0 && strcmp(failure.reason, "MANIFEST_BLOB_UNKNOWN") == 0)
        return push_again(snapshots, options, once, ctx, before_repeat,
                          "the registry lacks blobs that it said it has, pushing all of them", failure.msg, ret, err);
    if (rc != 0) {
        if (err)
            *err = failure;
        return rc;
    }
    rc = read_back(snapshots, options, result.digest, err);
    if (rc == CC_NOT_FOUND || rc == CC_CONFLICT) {
        return push_again(snapshots, options, once, ctx, before_repeat,
                          "the registry does not name the snapshot that was just pushed, pushing all of it again",
                          err ? err->msg : NULL, ret, err);
    }
    *ret = result;
    return rc;
}

/* One push leaves the link idle during its save, and the processors while the registry commits. */
static struct vk_gate *push_gate(struct vk_snapshots *snapshots) {
    if (snapshots->spare_push_bytes > 0)
        vk_gate_set_narrow(&snapshots->push_gate,
                           !snapshots->has_registry ||
                               !cc_spool_has_space(snapshots->spool_directory, snapshots->spare_push_bytes));
    return &snapshots->push_gate;
}

bool vk_snapshots_slot_try(struct vk_snapshots *snapshots, const char *namespace) {
    return vk_gate_try_enter(push_gate(snapshots), namespace);
}

int vk_snapshots_slot_acquire(struct vk_snapshots *snapshots, const char *namespace, struct cc_err *err) {
    int rc = vk_gate_enter(push_gate(snapshots), namespace, err);

    if (rc != 0)
        cc_ignore(cc_err_wrap(err, "wait for the push gate"), "the code is kept");
    return rc;
}

void vk_snapshots_slot_release(struct vk_snapshots *snapshots, const char *namespace) {
    vk_gate_leave(push_gate(snapshots), namespace);
}

bool vk_snapshots_is_pushing(const struct vk_snapshots *snapshots) {
    return snapshots->push_gate.slots.free + snapshots->push_gate.withholds_slot < snapshots->push_gate.size;
}

struct vk_push_progress vk_snapshots_progress(const struct vk_snapshots *snapshots) {
    return snapshots->progress;
}
