/* If the stream of a pull fails, the node kills the importer before it closes the pipe, and removes the local name. An
 * import that is interrupted between two entries could otherwise look complete.
 *
 * The tar that a node makes for an import has `snapshot.json` first, then an entry for each file in the order of the
 * layers, and two blocks of zeros. Entries have the mode from `files` or else 0640, the uid and gid 0, the same
 * mtime, and their sparse records. They are USTAR, with PAX headers only where needed. The zero pages of a v3 file
 * become the holes of a sparse entry, unless they are too scattered for its map. */
#include "obs/log.h"
#include "snapshots/snapshots_internal.h"

static int start(struct vk_import *import, struct cc_err *err) {
    const struct vk_runtime_ops *ops = import->runtime->ops;
    void *ctx = import->runtime->ctx;

    if (import->is_image)
        return ops->image_import(ctx, import->name, &import->transfer, &import->writer, err);
    if (import->is_draft || import->onto)
        return ops->draft_import(ctx, import->name, import->onto, &import->transfer, &import->writer, err);
    return ops->snapshot_import(ctx, import->name, &import->transfer, &import->writer, err);
}

static int import_write(void *ctx, const void *bytes, size_t count, struct cc_err *err) {
    struct vk_import *import = ctx;
    int rc = import->transfer ? 0 : start(import, err);

    if (rc == 0)
        rc = import->writer.write(import->writer.ctx, bytes, count, err);
    if (rc == 0 && import->meter)
        vk_meter_add(import->meter, count);
    if (rc == 0 && import->patience)
        import->patience->deadline = cc_mono_add_ms(cc_now_mono(), VK_FLIGHT_MS);
    return rc;
}

struct cc_writer vk_import_sink(struct vk_import *import) {
    return (struct cc_writer){.write = import_write, .ctx = import};
}

static void remove_leftover(const struct vk_import *import) {
    struct cc_err err;

    /* Also for a cancelled caller: a cut import can look whole to an older cocoon, and the next bring-up would use it
     * (hazard). */
    CC_SHIELD_MS(VK_CLEANUP_MS);
    if (vk_failed_import_remove(import->runtime, import->name, &err) != 0)
        cc_log_warn("removal of a failed import failed", CC_KV("snapshot", import->name), CC_KV("error", err.msg));
}

int vk_import_end(struct vk_import *import, int rc, struct cc_err *err) {
    const struct vk_runtime *runtime = import->runtime;

    if (!import->transfer)
        return rc != 0 ? rc : cc_err_set(err, CC_PROTOCOL, "nothing to import as %s", import->name);
    if (rc == 0)
        rc = runtime->ops->transfer_finish(runtime->ctx, import->transfer, err);
    runtime->ops->transfer_free(runtime->ctx, import->transfer);
    import->transfer = NULL;
    if (rc != 0 && !import->is_image)
        remove_leftover(import);
    return rc;
}
