#include "images/gzip.h"

#define ZLIB_CONST
#include <zlib.h>

#include "base/alloc.h"

#define GZIP_WINDOW_BITS (MAX_WBITS + 16)
#define MEMORY_LEVEL 8

struct coder {
    z_stream stream;
    bool inflates;
    int flush;
    Bytef *output;
    struct cc_writer sink;
};

static int convert_chunk(void *arg, struct cc_err *err) {
    struct coder *coder = arg;

    coder->stream.next_out = coder->output;
    coder->stream.avail_out = VK_IMAGE_CHUNK_BYTES;
    int status = coder->inflates ? inflate(&coder->stream, Z_NO_FLUSH) : deflate(&coder->stream, coder->flush);

    return status < 0 && status != Z_BUF_ERROR ? cc_err_set(err, CC_IO, "gzip: %s", zError(status)) : 0;
}

CC_YIELDS static int convert(void *ctx, const void *bytes, size_t count, struct cc_err *err) {
    struct coder *coder = ctx;
    int rc;

    coder->stream.next_in = bytes;
    coder->stream.avail_in = (uInt)count;
    do {
        rc = cc_work(convert_chunk, coder, err);
        if (rc == 0)
            rc = coder->sink.write(coder->sink.ctx, coder->output, VK_IMAGE_CHUNK_BYTES - coder->stream.avail_out, err);
    } while (rc == 0 && coder->stream.avail_out == 0);
    return rc;
}

int vk_image_file_to_gzip(struct vk_image_file *file, struct cc_err *err) {
    struct vk_image_file result cc_cleanup(vk_image_file_close) = {0};
    Bytef *output cc_cleanup(cc_free_p) = cc_xmalloc(VK_IMAGE_CHUNK_BYTES);
    struct coder coder = {.flush = Z_NO_FLUSH, .output = output, .sink = vk_image_file_sink(&result)};
    int rc = vk_image_file_open(&result, file->disk, true, err);

    if (rc != 0)
        return rc;
    if (deflateInit2(&coder.stream, Z_BEST_SPEED, Z_DEFLATED, GZIP_WINDOW_BITS, MEMORY_LEVEL, Z_DEFAULT_STRATEGY) !=
        Z_OK)
        return cc_err_set(err, CC_IO, "gzip: out of memory");
    rc = vk_image_file_copy(file, true, &(struct cc_writer){convert, &coder}, err);
    coder.flush = Z_FINISH;
    if (rc == 0)
        rc = convert(&coder, NULL, 0, err);
    deflateEnd(&coder.stream);
    if (rc == 0) {
        vk_image_file_close(file);
        file->spool = cc_take(result.spool);
    }
    return rc;
}

int vk_image_file_gunzip(const struct vk_image_file *file, const struct cc_writer *sink, struct cc_err *err) {
    Bytef *output cc_cleanup(cc_free_p) = cc_xmalloc(VK_IMAGE_CHUNK_BYTES);
    struct coder coder = {.inflates = true, .output = output, .sink = *sink};

    if (inflateInit2(&coder.stream, GZIP_WINDOW_BITS) != Z_OK)
        return cc_err_set(err, CC_IO, "gzip: out of memory");
    int rc = vk_image_file_copy(file, false, &(struct cc_writer){convert, &coder}, err);

    inflateEnd(&coder.stream);
    return rc;
}
