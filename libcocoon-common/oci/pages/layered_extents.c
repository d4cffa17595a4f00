#include "oci/layered_extents.h"

#include <endian.h>
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"

#define MAGIC "CCLAYER1"
#define RECORDS_AT_ONCE ((size_t)512)

struct header {
    char magic[8];
    uint64_t file_bytes, base_bytes, count;
};
struct record {
    uint64_t offset, length, delta_offset;
};
/* A file that is read or written from its start, and the checksum of the bytes so far. */
struct stream {
    int fd;
    int64_t at;
    struct cc_sha256 *checksum;
};

static void stream_done(struct stream *stream) {
    cc_sha256_free(stream->checksum);
}

static int put(struct stream *stream, const void *bytes, size_t count, struct cc_err *err) {
    for (size_t done = 0; done < count;) {
        ssize_t wrote = TEMP_FAILURE_RETRY(pwrite(stream->fd, (const char *)bytes + done, count - done, stream->at));
        if (wrote <= 0)
            return cc_err_errno(err, wrote < 0 ? errno : EIO, "write the list of extents");
        done += (size_t)wrote;
        stream->at += wrote;
    }
    if (stream->checksum)
        cc_sha256_update(stream->checksum, bytes, count);
    return 0;
}

static int get(struct stream *stream, void *bytes, size_t count, struct cc_err *err) {
    for (size_t done = 0; done < count;) {
        ssize_t got = TEMP_FAILURE_RETRY(pread(stream->fd, (char *)bytes + done, count - done, stream->at));
        if (got < 0)
            return cc_err_errno(err, errno, "read the list of extents");
        if (got == 0)
            return cc_err_set(err, CC_PROTOCOL, "the list of extents is truncated");
        done += (size_t)got;
        stream->at += got;
    }
    if (stream->checksum)
        cc_sha256_update(stream->checksum, bytes, count);
    return 0;
}

static void end_checksum(struct stream *stream, uint8_t ret[CC_SHA256_BYTES]) {
    cc_sha256_final(stream->checksum, ret);
    cc_sha256_free(cc_take(stream->checksum));
}

static int check_sizes(const struct cc_layered_extents *extents, struct cc_err *err) {
    if (extents->base_bytes < 0 || extents->base_bytes > extents->file_bytes ||
        extents->file_bytes > CC_LAYERED_BYTES_MAX)
        return cc_err_set(err, CC_PROTOCOL, "a file of %" PRId64 " bytes cannot have a base of %" PRId64,
                          extents->file_bytes, extents->base_bytes);
    return 0;
}

static bool is_valid(const struct cc_layered_extent *extent, int64_t begin, int64_t end) {
    const int64_t page = CC_PAGE_BYTES;
    return extent->offset >= begin && extent->offset < end && extent->offset % page == 0 && extent->length > 0 &&
           extent->length <= end - extent->offset && extent->length % page == 0 &&
           extent->delta_offset >= CC_LAYERED_ZERO && extent->delta_offset <= CC_LAYERED_BYTES_MAX - extent->length;
}

static bool continues(const struct cc_layered_extent *last, const struct cc_layered_extent *next) {
    return next->offset == last->offset + last->length &&
           next->delta_offset ==
               (last->delta_offset == CC_LAYERED_ZERO ? CC_LAYERED_ZERO : last->delta_offset + last->length);
}

int cc_layered_extents_add(struct cc_layered_extents *extents, struct cc_layered_extent extent, struct cc_err *err) {
    struct cc_layered_extent *last = extents->count > 0 ? &extents->items[extents->count - 1] : NULL;
    if (!is_valid(&extent, last ? last->offset + last->length : 0, extents->file_bytes))
        return cc_err_set(err, CC_PROTOCOL,
                          "extent %" PRId64 "+%" PRId64 " is empty, unaligned, out of order or out of bounds",
                          extent.offset, extent.length);
    if (last && continues(last, &extent)) {
        last->length += extent.length;
        return 0;
    }
    if (extents->count == CC_LAYERED_EXTENTS_MAX)
        return cc_err_set(err, CC_LIMIT, "more than %zu extents", CC_LAYERED_EXTENTS_MAX);
    if (!extents->items || extents->count == extents->capacity) {
        extents->capacity = MAX(2 * extents->capacity, 64);
        extents->items = cc_xrealloc(extents->items, extents->capacity * sizeof *extents->items);
    }
    extents->items[extents->count++] = extent;
    return 0;
}

int cc_layered_extents_write(const struct cc_layered_extents *extents, int fd, struct cc_err *err) {
    struct stream stream cc_cleanup(stream_done) = {.fd = fd, .checksum = cc_sha256_new()};
    struct header header = {.file_bytes = htole64((uint64_t)extents->file_bytes),
                            .base_bytes = htole64((uint64_t)extents->base_bytes),
                            .count = htole64(extents->count)};
    uint8_t checksum[CC_SHA256_BYTES];
    memcpy(header.magic, MAGIC, sizeof header.magic);
    int rc = check_sizes(extents, err);
    if (rc == 0)
        rc = put(&stream, &header, sizeof header, err);
    for (size_t first = 0; rc == 0 && first < extents->count; first += RECORDS_AT_ONCE) {
        struct record records[RECORDS_AT_ONCE];
        size_t count = MIN(RECORDS_AT_ONCE, extents->count - first);
        for (size_t i = 0; i < count; i++) {
            const struct cc_layered_extent *extent = &extents->items[first + i];
            records[i] = (struct record){htole64((uint64_t)extent->offset), htole64((uint64_t)extent->length),
                                         htole64((uint64_t)extent->delta_offset)};
        }
        rc = put(&stream, records, count * sizeof *records, err);
    }
    end_checksum(&stream, checksum);
    return rc ? rc : put(&stream, checksum, sizeof checksum, err);
}

static int read_records(struct stream *stream, size_t total, struct cc_layered_extents *extents, struct cc_err *err) {
    int rc = 0;
    for (size_t first = 0; rc == 0 && first < total; first += RECORDS_AT_ONCE) {
        struct record records[RECORDS_AT_ONCE] = {0};
        size_t count = MIN(RECORDS_AT_ONCE, total - first);
        rc = get(stream, records, count * sizeof *records, err);
        for (size_t i = 0; rc == 0 && i < count; i++) {
            struct cc_layered_extent extent = {(int64_t)le64toh(records[i].offset), (int64_t)le64toh(records[i].length),
                                               (int64_t)le64toh(records[i].delta_offset)};
            rc = cc_layered_extents_add(extents, extent, err);
        }
    }
    return rc;
}

int cc_layered_extents_read(int fd, struct cc_layered_extents *ret, struct cc_err *err) {
    struct stream stream cc_cleanup(stream_done) = {.fd = fd, .checksum = cc_sha256_new()};
    struct header header = {0};
    struct stat status;
    uint8_t checksum[CC_SHA256_BYTES], stored[CC_SHA256_BYTES];
    *ret = (struct cc_layered_extents){0};
    if (fstat(fd, &status) != 0)
        return cc_err_errno(err, errno, "inspect the list of extents");
    int rc = get(&stream, &header, sizeof header, err);
    if (rc)
        return rc;
    uint64_t count = le64toh(header.count);
    if (memcmp(header.magic, MAGIC, sizeof header.magic) != 0 || count > CC_LAYERED_EXTENTS_MAX ||
        (uint64_t)status.st_size != sizeof header + count * sizeof(struct record) + sizeof stored)
        return cc_err_set(err, CC_PROTOCOL, "the list of extents has an unknown format or the wrong size");
    ret->file_bytes = (int64_t)le64toh(header.file_bytes);
    ret->base_bytes = (int64_t)le64toh(header.base_bytes);
    rc = check_sizes(ret, err);
    if (rc == 0)
        rc = read_records(&stream, (size_t)count, ret, err);
    end_checksum(&stream, checksum);
    if (rc == 0)
        rc = get(&stream, stored, sizeof stored, err);
    if (rc == 0 && memcmp(stored, checksum, sizeof stored) != 0)
        return cc_err_set(err, CC_PROTOCOL, "the list of extents has the wrong checksum");
    return rc;
}

size_t cc_layered_extents_find(const struct cc_layered_extents *extents, int64_t offset) {
    size_t low = 0, high = extents->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (extents->items[middle].offset + extents->items[middle].length <= offset)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

void cc_layered_extents_done(struct cc_layered_extents *extents) {
    free(extents->items);
    *extents = (struct cc_layered_extents){0};
}
