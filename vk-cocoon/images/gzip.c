#include "images/gzip.h"

#define ZLIB_CONST
#include <zlib.h>

#include "base/alloc.h"

#define GZIP_WINDOW_BITS (MAX_WBITS + 16)
#define MEMORY_LEVEL 8

struct encoder {
    z_stream stream;
    int flush;
    Bytef *output;
    struct cc_writer sink;
};

static int deflate_chunk(void *arg, struct cc_err *err) {
    struct encoder *encoder = arg;

    encoder->stream.next_out = encoder->output;
    encoder->stream.avail_out = VK_IMAGE_CHUNK_BYTES;
    return deflate(&encoder->stream, encoder->flush) == Z_STREAM_ERROR ? cc_err_set(err, CC_IO, "gzip: deflate failed")
                                                                       : 0;
}

CC_YIELDS static int encode(void *ctx, const void *bytes, size_t count, struct cc_err *err) {
    struct encoder *encoder = ctx;
    int rc;

    encoder->stream.next_in = bytes;
    encoder->stream.avail_in = (uInt)count;
    do {
        rc = cc_work(deflate_chunk, encoder, err);
        if (rc == 0)
            rc = encoder->sink.write(encoder->sink.ctx, encoder->output,
                                     VK_IMAGE_CHUNK_BYTES - encoder->stream.avail_out, err);
    } while (rc == 0 && encoder->stream.avail_out == 0);
    return rc;
}

int vk_image_file_to_gzip(struct vk_image_file *file, struct cc_err *err) {
    struct vk_image_file result cc_cleanup(vk_image_file_close) = {0};
    Bytef *output cc_cleanup(cc_free_p) = cc_xmalloc(VK_IMAGE_CHUNK_BYTES);
    struct encoder encoder = {.flush = Z_NO_FLUSH, .output = output, .sink = vk_image_file_sink(&result)};
    int rc = vk_image_file_open(&result, file->disk, true, err);

    if (rc != 0)
        return rc;
    if (deflateInit2(&encoder.stream, Z_BEST_SPEED, Z_DEFLATED, GZIP_WINDOW_BITS, MEMORY_LEVEL, Z_DEFAULT_STRATEGY) !=
        Z_OK)
        return cc_err_set(err, CC_IO, "gzip: out of memory");
    rc = vk_image_file_copy(file, true, &(struct cc_writer){encode, &encoder}, err);
    encoder.flush = Z_FINISH;
    if (rc == 0)
        rc = encode(&encoder, NULL, 0, err);
    deflateEnd(&encoder.stream);
    if (rc == 0) {
        vk_image_file_close(file);
        file->spool = cc_take(result.spool);
    }
    return rc;
}
