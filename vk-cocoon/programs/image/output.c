#include "output.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>
#include <zstd.h>

#include "base/alloc.h"
#include "base/assert.h"

/* A pod waits for it. */
#define COMPRESSION_LEVEL 1

struct ci_output {
    int fd;
    ZSTD_CCtx *zstd;
    int64_t bytes_in;
    char buffer[256 << 10];
};

struct ci_output *ci_output_new(int fd) {
    struct ci_output *output = CC_NEW(struct ci_output);
    output->fd = fd;
    output->zstd = ZSTD_createCCtx();
    cc_assert(output->zstd);
    ZSTD_CCtx_setParameter(output->zstd, ZSTD_c_compressionLevel, COMPRESSION_LEVEL);
    return output;
}

void ci_output_free(struct ci_output *output) {
    ZSTD_freeCCtx(output->zstd);
    free(output);
}

static int flush(struct ci_output *output, size_t count, struct cc_err *err) {
    for (size_t done = 0; done < count;) {
        ssize_t written = write(output->fd, output->buffer + done, count - done);
        if (written < 0)
            return cc_err_set(err, CC_IO, "write the merged image: %s", strerror(errno));
        done += (size_t)written;
    }
    return 0;
}

static int encode(struct ci_output *output, ZSTD_inBuffer in, ZSTD_EndDirective directive, struct cc_err *err) {
    for (;;) {
        ZSTD_outBuffer out = {output->buffer, sizeof output->buffer, 0};
        size_t pending = ZSTD_compressStream2(output->zstd, &out, &in, directive);
        if (ZSTD_isError(pending))
            return cc_err_set(err, CC_IO, "compress the merged image: %s", ZSTD_getErrorName(pending));
        int rc = flush(output, out.pos, err);
        if (rc < 0 || (directive == ZSTD_e_end ? pending == 0 : in.pos == in.size))
            return rc;
    }
}

int ci_output_write(struct ci_output *output, const void *bytes, size_t count, struct cc_err *err) {
    output->bytes_in += (int64_t)count;
    return encode(output, (ZSTD_inBuffer){bytes, count, 0}, ZSTD_e_continue, err);
}

int ci_output_zeros(struct ci_output *output, int64_t count, struct cc_err *err) {
    static const char zeros[4096];
    int rc = 0;
    for (; rc == 0 && count > 0; count -= (int64_t)sizeof zeros)
        rc = ci_output_write(output, zeros, MIN((size_t)count, sizeof zeros), err);
    return rc;
}

int ci_output_align(struct ci_output *output, int64_t bytes, struct cc_err *err) {
    return ci_output_zeros(output, roundup(output->bytes_in, bytes) - output->bytes_in, err);
}

int ci_output_finish(struct ci_output *output, struct cc_err *err) {
    return encode(output, (ZSTD_inBuffer){"", 0, 0}, ZSTD_e_end, err);
}
