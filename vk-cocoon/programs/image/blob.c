#include "blob.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>
#include <zlib.h>
#include <zstd.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "bounds.h"

#define BUFFER_BYTES (64 << 10)
#define GZIP_WINDOW_BITS (MAX_WBITS + 16)

struct ci_blob {
    struct ci_extent unread;
    enum { UNKNOWN, PLAIN, GZIP, ZSTD } format;
    bool inside_frame;
    z_stream gzip;
    ZSTD_DCtx *zstd;
    size_t used, filled; /* of `in` */
    uint8_t *in, *out;
};

int ci_extent_take(struct ci_extent *extent, void *into, size_t count, struct cc_err *err) {
    for (size_t done = 0; done < count;) {
        ssize_t got = pread(extent->fd, (char *)into + done, count - done, extent->offset);
        if (got <= 0)
            return cc_err_set(err, CC_IO, "read the input file: %s", got ? strerror(errno) : "shorter than stated");
        done += (size_t)got;
        extent->offset += got;
        extent->bytes -= got;
    }
    return 0;
}

struct ci_blob *ci_blob_new(struct ci_extent extent) {
    struct ci_blob *blob = CC_NEW(struct ci_blob);
    blob->unread = extent;
    blob->in = cc_xmalloc(BUFFER_BYTES);
    blob->out = cc_xmalloc(BUFFER_BYTES);
    return blob;
}

void ci_blob_free(struct ci_blob *blob) {
    if (blob->format == GZIP)
        inflateEnd(&blob->gzip);
    ZSTD_freeDCtx(blob->zstd);
    free(blob->in);
    free(blob->out);
    free(blob);
}

static bool is_zstd(const uint8_t *magic) {
    bool skippable = (magic[0] & 0xf0) == 0x50 && memcmp(magic + 1, "\x2a\x4d\x18", 3) == 0;
    return skippable || memcmp(magic, "\x28\xb5\x2f\xfd", 4) == 0;
}

static void detect_format(struct ci_blob *blob) {
    blob->format = PLAIN;
    if (blob->filled >= 3 && memcmp(blob->in, "\x1f\x8b\x08", 3) == 0) {
        blob->format = GZIP;
        int status = inflateInit2(&blob->gzip, GZIP_WINDOW_BITS);
        cc_assert(status == Z_OK);
    } else if (blob->filled >= 4 && is_zstd(blob->in)) {
        blob->format = ZSTD;
        blob->zstd = ZSTD_createDCtx();
        cc_assert(blob->zstd);
        ZSTD_DCtx_setParameter(blob->zstd, ZSTD_d_windowLogMax, CI_ZSTD_WINDOW_LOG_MAX);
    }
}

static int step_gzip(struct ci_blob *blob, size_t *ret_count, struct cc_err *err) {
    z_stream *gzip = &blob->gzip;
    if (!blob->inside_frame)
        inflateReset(gzip);
    gzip->next_in = blob->in + blob->used;
    gzip->avail_in = (uInt)(blob->filled - blob->used);
    gzip->next_out = blob->out;
    gzip->avail_out = BUFFER_BYTES;
    int status = inflate(gzip, Z_NO_FLUSH);
    if (status != Z_OK && status != Z_STREAM_END && status != Z_BUF_ERROR)
        return cc_err_set(err, CC_PROTOCOL, "damaged gzip data: %s", gzip->msg ? gzip->msg : zError(status));
    blob->inside_frame = status != Z_STREAM_END;
    blob->used = blob->filled - gzip->avail_in;
    *ret_count = BUFFER_BYTES - gzip->avail_out;
    return 0;
}

static int step_zstd(struct ci_blob *blob, size_t *ret_count, struct cc_err *err) {
    ZSTD_inBuffer in = {blob->in, blob->filled, blob->used};
    ZSTD_outBuffer out = {blob->out, BUFFER_BYTES, 0};
    size_t status = ZSTD_decompressStream(blob->zstd, &out, &in);
    if (ZSTD_isError(status))
        return cc_err_set(err, CC_PROTOCOL, "damaged or unsupported zstd data: %s", ZSTD_getErrorName(status));
    blob->inside_frame = status != 0;
    blob->used = in.pos;
    *ret_count = out.pos;
    return 0;
}

int ci_blob_read(struct ci_blob *blob, const void **ret, size_t *ret_count, struct cc_err *err) {
    *ret = blob->out;
    *ret_count = 0;
    while (*ret_count == 0) {
        if (blob->used == blob->filled) {
            blob->used = 0;
            blob->filled = (size_t)MIN(blob->unread.bytes, BUFFER_BYTES);
            int rc = ci_extent_take(&blob->unread, blob->in, blob->filled, err);
            if (rc < 0)
                return rc;
        }
        if (blob->filled == 0 && !blob->inside_frame)
            return 0;
        if (blob->format == UNKNOWN)
            detect_format(blob);
        if (blob->format == PLAIN) {
            *ret = blob->in;
            *ret_count = blob->used = blob->filled;
            return 0;
        }
        int rc = blob->format == GZIP ? step_gzip(blob, ret_count, err) : step_zstd(blob, ret_count, err);
        if (rc < 0)
            return rc;
        if (blob->filled == 0 && *ret_count == 0 && blob->inside_frame)
            return cc_err_set(err, CC_PROTOCOL, "the compressed data is truncated");
    }
    return 0;
}
