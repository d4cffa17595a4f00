#include "images/build.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "aio/loop.h"
#include "images/gzip.h"

struct importer {
    const struct vk_image_disk *disk;
    const struct vk_image_file *file;
    bool is_zstd;
    struct cc_writer input;
};

CC_YIELDS static int feed(void *ctx, const void *bytes, size_t count, struct cc_err *err) {
    const struct importer *importer = ctx;
    int rc = vk_image_disk_check(importer->disk, (int64_t)count, err);

    return rc != 0 ? rc : importer->input.write(importer->input.ctx, bytes, count, err);
}

CC_YIELDS static int copy_tar(void *ctx, const struct cc_writer *sink, struct cc_err *err) {
    struct importer *importer = ctx;
    const struct cc_writer checked = {feed, importer};

    importer->input = *sink;
    return importer->is_zstd ? vk_image_file_copy(importer->file, true, &checked, err)
                             : vk_image_file_gunzip(importer->file, &checked, err);
}

/* From a verified file and not from the network: the importer runs as root, and locks the host's image store. */
CC_YIELDS static int import(const struct vk_images_options *options, const char *name, bool is_zstd,
                            const struct vk_image_file *file, struct cc_err *err) {
    const struct vk_runtime *runtime = &options->runtime;
    struct importer importer = {.disk = &options->runtime_disk, .file = file, .is_zstd = is_zstd};
    struct vk_transfer *transfer = NULL;
    int rc = vk_image_disk_check(importer.disk, file->spool->size, err);

    /* cocoon 0.4.2 and earlier crash in the import of a kernel. That was fixed before `vm hibernate` was added. */
    if (rc == 0 && runtime->ops->image_pull_tar && vk_runtime_require(runtime, VK_FEATURE_HIBERNATE, NULL) != 0)
        return runtime->ops->image_pull_tar(runtime->ctx, name, &(struct vk_tar_source){copy_tar, &importer}, err);
    if (rc == 0)
        rc = runtime->ops->image_import(runtime->ctx, name, &transfer, &importer.input, err);
    if (rc != 0)
        return rc;
    rc = vk_image_file_copy(file, is_zstd, &(struct cc_writer){feed, &importer}, err);
    if (rc == 0)
        rc = runtime->ops->transfer_finish(runtime->ctx, transfer, err);
    runtime->ops->transfer_free(runtime->ctx, transfer);
    return rc;
}

CC_YIELDS static int download_and_merge(const struct vk_images_options *options, const struct vk_image_order *order,
                                        struct vk_image_file *into, enum cc_merge_exit *ret, struct cc_err *err) {
    const struct vk_image_source *source = order->source;
    const struct vk_merger *merger = &options->merger;
    struct vk_image_task *task = order->task;
    struct vk_image_file blobs cc_cleanup(vk_image_file_close) = {0};
    const struct cc_writer sink = vk_image_file_sink(into);
    int64_t bytes = 0;
    /* The result is about as large as the layers. */
    int rc = vk_image_disk_check(&options->spool, 2 * source->manifest.bytes, err);

    if (rc == 0)
        rc = vk_image_file_open(&blobs, &options->spool, false, err);
    if (rc != 0)
        return rc;
    task->stage = VK_IMAGE_DOWNLOADING;
    task->bytes = &bytes;
    task->total_bytes = source->manifest.bytes;
    rc = vk_image_source_download(source, &blobs, &bytes, err);
    task->stage = VK_IMAGE_MERGING;
    task->bytes = NULL;
    if (rc == 0)
        rc = vk_gate_enter(order->merges, order->namespace, err);
    if (rc != 0)
        return rc;
    if (order->is_data)
        rc = merger->merge_data(merger->ctx, blobs.spool->fd, &source->manifest, &sink, ret, err);
    else
        rc = merger->merge(merger->ctx, blobs.spool->fd, &source->manifest, &sink, ret, err);
    vk_gate_leave(order->merges, order->namespace);
    if (rc == CC_INVALID)
        *ret = CC_MERGE_REJECTED;
    return rc;
}

/* The disk gets its name only once it is durable. */
CC_YIELDS static int publish_data(struct vk_image_space *space, const char *unnamed, struct cc_arena *arena,
                                  const char **ret, struct cc_err *err) {
    const struct vk_images_options *options = space->options;
    const struct vk_disk_port *disks = &options->disks;
    struct vk_prepared image = {.is_data = true};
    struct vk_disk disk;
    int rc = disks->find(disks->ctx, unnamed, arena, &disk, err);

    if (rc != 0)
        return rc;
    snprintf(image.digest, sizeof image.digest, "%s", disk.id);
    *ret = vk_prepared_name(&image, arena);
    if (options->sources.own && vk_image_store_put_disk(options->sources.own, &image, disks, &disk, err) != 0)
        return cc_err_wrap(err, "store the prepared image");
    vk_image_space_note(space, *ret);
    return disks->tag(disks->ctx, unnamed, *ret, err);
}

/* The registry gets the disk and not the tar, so that no host builds other bytes, and no push has to store them. Both
 * names are noted before they exist, so the collection removes whatever a crash or a failure leaves. */
CC_YIELDS static int build_data(struct vk_image_space *space, const struct vk_image_file *tar,
                                struct vk_image_task *task, struct cc_arena *arena, const char **ret,
                                struct cc_err *err) {
    const struct vk_runtime *runtime = &space->options->runtime;
    const char *unnamed = cc_arena_printf(arena, VK_UNNAMED_DATA_PREFIX ":%016" PRIx64, cc_random());

    vk_image_space_hold(space, unnamed);
    task->stage = VK_IMAGE_IMPORTING;
    int rc = import(space->options, unnamed, true, tar, err);

    task->stage = VK_IMAGE_UPLOADING;
    if (rc == 0)
        rc = publish_data(space, unnamed, arena, ret, err);
    vk_image_space_release(space, unnamed, runtime->ops->image_remove(runtime->ctx, unnamed, &(struct cc_err){0}) == 0);
    space->has_garbage |= rc != 0;
    return rc;
}

int vk_image_build(struct vk_image_space *space, const struct vk_image_order *order, struct cc_arena *arena,
                   const char **ret, bool *ret_is_rejected, struct cc_err *err) {
    const struct vk_images_options *options = space->options;
    struct vk_image_task *task = order->task;
    struct vk_image_file file cc_cleanup(vk_image_file_close) = {0};
    enum cc_merge_exit verdict = CC_MERGE_FAILED;
    int rc = vk_image_file_open(&file, &options->spool, true, err);

    if (rc == 0)
        rc = download_and_merge(options, order, &file, &verdict, err);
    *ret_is_rejected = verdict == CC_MERGE_REJECTED;
    *ret = VK_IMAGE_UNCHANGED;
    if (rc == 0 && order->is_data)
        return cc_spool_seal(file.spool, err) != 0 ? err->code : build_data(space, &file, task, arena, ret, err);
    if (rc == 0 && verdict == CC_MERGE_MERGED)
        rc = vk_image_file_to_gzip(&file, err);
    if (rc == 0)
        rc = cc_spool_seal(file.spool, err);
    if (rc != 0 || verdict == CC_MERGE_UNCHANGED)
        return rc;
    struct vk_prepared image = {.is_plain = verdict == CC_MERGE_PLAIN};
    bool is_present = false;

    memcpy(image.digest, file.spool->digest, sizeof image.digest);
    *ret = vk_prepared_name(&image, arena);
    task->stage = VK_IMAGE_UPLOADING;
    if (options->sources.own)
        rc = vk_image_store_put(options->sources.own, &image, &file, err);
    task->stage = VK_IMAGE_IMPORTING;
    /* A second import would replace the disk of the host's guests, perhaps with other bytes. */
    if (rc == 0)
        rc = options->runtime.ops->image_present(options->runtime.ctx, *ret, &is_present, err);
    return rc != 0 || is_present ? rc : import(options, *ret, image.is_plain, &file, err);
}

/* A merged image is stored in gzip or in Zstandard (images/gzip.h). */
CC_YIELDS static int detect_zstd(const struct vk_prepared *image, struct vk_image_file *file, bool *ret,
                                 struct cc_err *err) {
    static const unsigned char magic[] = {0x28, 0xb5, 0x2f, 0xfd};
    unsigned char start[sizeof magic];

    *ret = image->is_plain;
    if (image->is_plain || image->is_disk || image->is_data || file->spool->size < (int64_t)sizeof start)
        return 0;
    int rc = vk_image_file_read(file, 0, start, sizeof start, err);

    *ret = rc == 0 && memcmp(start, magic, sizeof magic) == 0;
    return rc;
}

int vk_image_fetch(const struct vk_images_options *options, const struct vk_prepared *image, struct vk_image_task *task,
                   struct cc_err *err) {
    struct vk_image_file file cc_cleanup(vk_image_file_close) = {0};
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    if (!options->sources.own)
        return cc_err_set(err, CC_NOT_FOUND, "it was removed from this host, and no registry is configured");
    int rc = vk_image_file_open(&file, &options->spool, false, err);

    if (rc != 0)
        return rc;
    task->stage = VK_IMAGE_DOWNLOADING;
    task->bytes = &file.spool->size;
    rc = vk_image_store_get(options->sources.own, image, &file, err);
    task->stage = VK_IMAGE_IMPORTING;
    task->bytes = NULL;
    bool is_zstd = false;

    if (rc == 0)
        rc = detect_zstd(image, &file, &is_zstd, err);
    return rc != 0 ? rc : import(options, vk_prepared_name(image, &arena), is_zstd, &file, err);
}
