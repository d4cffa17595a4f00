#include "images/file.h"

#include <inttypes.h>

#include "base/alloc.h"
#include "oci/image_merge.h"
#include "oci/scratch.h"
#include "oci/zstd_stream.h"

int vk_image_disk_check(const struct vk_image_disk *disk, int64_t bytes, struct cc_err *err) {
    int64_t needed = bytes + disk->reserve_bytes + disk->guest_bytes;

    if (cc_spool_has_space(disk->directory, needed))
        return 0;
    return cc_err_set(err, CC_LIMIT,
                      "no space left: %s on the host needs %" PRId64
                      " MiB free; use a smaller image, or ask an administrator to free space",
                      disk->directory, needed >> 20);
}

int vk_image_file_open(struct vk_image_file *file, const struct vk_image_disk *disk, bool is_hashed,
                       struct cc_err *err) {
    struct cc_err why;

    *file = (struct vk_image_file){disk, cc_spool_new()};
    file->spool->is_unhashed = !is_hashed;
    /* Callers would take NOT_FOUND and DENIED for responses of a registry. */
    return cc_spool_open(file->spool, disk->directory, &why) == 0 ? 0 : cc_err_set(err, CC_IO, "%s", why.msg);
}

void vk_image_file_close(struct vk_image_file *file) {
    cc_spool_let_go(cc_take(file->spool));
}

CC_YIELDS static int append(void *ctx, const void *bytes, size_t count, struct cc_err *err) {
    struct vk_image_file *file = ctx;

    if (file->spool->size + (int64_t)count > CC_MERGE_BYTES_MAX)
        return cc_err_set(err, CC_LIMIT, "the prepared image is larger than %" PRId64 " GiB", CC_MERGE_BYTES_MAX >> 30);
    int rc = vk_image_disk_check(file->disk, (int64_t)count, err);

    if (rc == 0)
        rc = cc_spool_write(file->spool, bytes, count, err);
    return rc != 0 ? rc : cc_spool_wait(file->spool, err);
}

struct cc_writer vk_image_file_sink(struct vk_image_file *file) {
    return (struct cc_writer){append, file};
}

struct read_job {
    int fd;
    int64_t offset;
    void *bytes;
    size_t count;
};

static int run_read(void *arg, struct cc_err *err) {
    const struct read_job *job = arg;

    return cc_scratch_read(job->fd, job->offset, job->bytes, job->count, err);
}

int vk_image_file_read(void *ctx, int64_t offset, void *bytes, size_t count, struct cc_err *err) {
    const struct vk_image_file *file = ctx;

    return cc_work(run_read, &(struct read_job){file->spool->fd, offset, bytes, count}, err);
}

int vk_image_file_copy(const struct vk_image_file *file, bool is_zstd, const struct cc_writer *sink,
                       struct cc_err *err) {
    struct cc_zstd_decoder *decoder cc_cleanup(cc_zstd_decoder_free_p) = is_zstd ? cc_zstd_decoder_new() : NULL;
    char *chunk cc_cleanup(cc_free_p) = cc_xmalloc(VK_IMAGE_CHUNK_BYTES);
    size_t count = 0;
    int rc = cc_spool_rewind(file->spool);

    while (rc == 0) {
        rc = cc_spool_read(file->spool, chunk, VK_IMAGE_CHUNK_BYTES, &count, err);
        if (rc != 0 || count == 0)
            break;
        rc = decoder ? cc_zstd_decoder_write(decoder, chunk, count, sink, err)
                     : sink->write(sink->ctx, chunk, count, err);
    }
    return rc == 0 && decoder ? cc_zstd_decoder_finish(decoder, err) : rc;
}
