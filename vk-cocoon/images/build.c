#include "images/build.h"

#include <string.h>

#include "images/gzip.h"

struct importer {
    const struct vk_image_disk *disk;
    const struct vk_image_file *file;
    bool is_plain;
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
    return importer->is_plain ? vk_image_file_copy(importer->file, true, &checked, err)
                              : vk_image_file_gunzip(importer->file, &checked, err);
}

/* From a verified file and not from the network: the importer runs as root, and locks the host's image store. */
CC_YIELDS static int import(const struct vk_images_options *options, const struct vk_prepared *image,
                            const struct vk_image_file *file, struct cc_err *err) {
    const struct vk_runtime *runtime = &options->runtime;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct importer importer = {.disk = &options->runtime_disk, .file = file, .is_plain = image->is_plain};
    struct vk_transfer *transfer = NULL;
    int rc = vk_image_disk_check(importer.disk, file->spool->size, err);

    /* cocoon 0.4.2 and earlier crash in the import of a kernel. That was fixed before `vm hibernate` was added. */
    if (rc == 0 && runtime->ops->image_pull_tar && vk_runtime_require(runtime, VK_FEATURE_HIBERNATE, NULL) != 0)
        return runtime->ops->image_pull_tar(runtime->ctx, vk_prepared_name(image, &arena),
                                            &(struct vk_tar_source){copy_tar, &importer}, err);
    if (rc == 0)
        rc = runtime->ops->image_import(runtime->ctx, vk_prepared_name(image, &arena), &transfer, &importer.input, err);
    if (rc != 0)
        return rc;
    rc = vk_image_file_copy(file, image->is_plain, &(struct cc_writer){feed, &importer}, err);
    if (rc == 0)
        rc = runtime->ops->transfer_finish(runtime->ctx, transfer, err);
    runtime->ops->transfer_free(runtime->ctx, transfer);
    return rc;
}

CC_YIELDS static int download_and_merge(const struct vk_images_options *options, const struct vk_image_source *source,
                                        struct vk_gate *merges, const char *namespace, struct vk_image_task *task,
                                        struct vk_image_file *into, enum cc_merge_exit *ret, struct cc_err *err) {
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
        rc = vk_gate_enter(merges, namespace, err);
    if (rc != 0)
        return rc;
    rc = options->merger.merge(options->merger.ctx, blobs.spool->fd, &source->manifest, &sink, ret, err);
    vk_gate_leave(merges, namespace);
    if (rc == CC_INVALID)
        *ret = CC_MERGE_REJECTED;
    return rc;
}

int vk_image_build(const struct vk_images_options *options, const struct vk_image_source *source,
                   struct vk_gate *merges, const char *namespace, struct vk_image_task *task, struct cc_arena *arena,
                   const char **ret, bool *ret_is_rejected, struct cc_err *err) {
    struct vk_image_file file cc_cleanup(vk_image_file_close) = {0};
    enum cc_merge_exit verdict = CC_MERGE_FAILED;
    int rc = vk_image_file_open(&file, &options->spool, true, err);

    if (rc == 0)
        rc = download_and_merge(options, source, merges, namespace, task, &file, &verdict, err);
    *ret_is_rejected = verdict == CC_MERGE_REJECTED;
    *ret = VK_IMAGE_UNCHANGED;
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
    return rc != 0 || is_present ? rc : import(options, &image, &file, err);
}

int vk_image_fetch(const struct vk_images_options *options, const struct vk_prepared *image, struct vk_image_task *task,
                   struct cc_err *err) {
    struct vk_image_file file cc_cleanup(vk_image_file_close) = {0};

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
    return rc != 0 ? rc : import(options, image, &file, err);
}
