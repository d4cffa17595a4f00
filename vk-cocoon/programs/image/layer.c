#include "layer.h"

#include <archive.h>
#include <archive_entry.h>
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "path.h"
#include "pax.h"
#include "xattrs.h"

#define DEVICE_MAJOR_MAX 0xfff
#define DEVICE_MINOR_MAX 0xfffff

struct ci_layer {
    struct ci_blob *blob;
    struct ci_byte_budget *budget;
    struct archive *archive; /* NULL before the first entry */
    struct cc_err read_error;
    int64_t bytes_read, bytes_needed;
    bool is_padded, path_is_absolute;
    struct ci_entry entry;
    struct ci_path path, target;
    struct cc_buf xattrs;
};

struct ci_layer *ci_layer_new(struct ci_extent extent, struct ci_byte_budget *budget) {
    struct ci_layer *layer = CC_NEW(struct ci_layer);
    layer->blob = ci_blob_new(extent);
    layer->budget = budget;
    cc_buf_init(&layer->xattrs, CI_XATTR_BYTES_MAX);
    return layer;
}

void ci_layer_free(struct ci_layer *layer) {
    archive_read_free(layer->archive);
    ci_blob_free(layer->blob);
    cc_buf_done(&layer->xattrs);
    free(layer);
}

static int charge(int64_t *sum, int64_t bytes, int64_t limit, struct cc_err *err) {
    if (bytes > limit - *sum)
        return cc_err_set(err, CC_LIMIT, "the image unpacks to more than %" PRId64 " MiB", limit >> 20);
    *sum += bytes;
    return 0;
}

static la_ssize_t on_read(struct archive *archive CC_UNUSED, void *ctx, const void **ret) {
    static const char padding[CI_TAR_BLOCK_BYTES];
    struct ci_layer *layer = ctx;
    struct cc_err *err = &layer->read_error;
    size_t count = 0;
    if (err->code || ci_blob_read(layer->blob, ret, &count, err) < 0 ||
        charge(&layer->budget->decompressed, (int64_t)count, layer->budget->limit, err) < 0)
        return -1;
    layer->bytes_read += (int64_t)count;
    if (count || layer->is_padded)
        return (la_ssize_t)count;
    /* `umoci insert` does not pad its last file, and container runtimes accept that. */
    layer->is_padded = true;
    *ret = padding;
    return roundup(layer->bytes_read, CI_TAR_BLOCK_BYTES) - layer->bytes_read;
}

static int failure(const struct ci_layer *layer, struct cc_err *err) {
    if (layer->read_error.code)
        return cc_err_set(err, layer->read_error.code, "%s", layer->read_error.msg);
    const char *cause = archive_error_string(layer->archive);
    return cc_err_set(err, CC_PROTOCOL, "damaged tar archive: %s", cause ? cause : "invalid header");
}

static int open_archive(struct ci_layer *layer) {
    layer->archive = archive_read_new();
    cc_assert(layer->archive);
    archive_read_support_format_tar(layer->archive);
    archive_read_support_format_empty(layer->archive);
    return archive_read_open(layer->archive, layer, NULL, on_read, NULL);
}

static int read_to_end(struct ci_layer *layer, struct cc_err *err) {
    const void *ignored;
    while (on_read(NULL, layer, &ignored) > 0)
        continue;
    if (layer->read_error.code)
        return failure(layer, err);
    if (layer->bytes_read < layer->bytes_needed)
        return cc_err_set(err, CC_PROTOCOL, "damaged tar archive: the last entry is truncated");
    return 0;
}

static int decode_file(struct ci_layer *layer, struct archive_entry *header, struct cc_err *err) {
    int64_t size = archive_entry_size(header);
    if (size < 0)
        return cc_err_set(err, CC_PROTOCOL, "the size is negative");
    layer->entry.type = CI_FILE;
    layer->entry.size = size;
    int rc = charge(&layer->budget->in_files, size, layer->budget->limit, err);
    if (rc == 0 && archive_entry_sparse_count(header) == 0)
        layer->bytes_needed += size;
    return rc;
}

static int decode_symlink(struct ci_entry *entry, struct archive_entry *header, struct cc_err *err) {
    entry->type = CI_SYMLINK;
    entry->attributes.mode = 0777;
    entry->target = archive_entry_symlink(header);
    if (!entry->target || !*entry->target)
        return cc_err_set(err, CC_PROTOCOL, "the symbolic link has no target");
    if (strlen(entry->target) >= CI_PATH_BYTES)
        return cc_err_set(err, CC_LIMIT, "the link's target is longer than %d bytes", CI_PATH_BYTES - 1);
    return 0;
}

static int decode_device(struct ci_entry *entry, struct archive_entry *header, struct cc_err *err) {
    if (archive_entry_rdevmajor(header) > DEVICE_MAJOR_MAX || archive_entry_rdevminor(header) > DEVICE_MINOR_MAX)
        return cc_err_set(err, CC_PROTOCOL, "the device number is out of range");
    entry->type = archive_entry_filetype(header) == AE_IFCHR ? CI_CHARACTER_DEVICE : CI_BLOCK_DEVICE;
    entry->major = (uint32_t)archive_entry_rdevmajor(header);
    entry->minor = (uint32_t)archive_entry_rdevminor(header);
    return 0;
}

static int decode_type(struct ci_layer *layer, struct archive_entry *header, struct cc_err *err) {
    struct ci_entry *entry = &layer->entry;
    const char *linked = archive_entry_hardlink(header);
    if (linked) {
        entry->type = CI_HARD_LINK;
        entry->target = layer->target.text;
        return ci_path_set(&layer->target, linked, err);
    }
    switch (archive_entry_filetype(header)) {
    case AE_IFREG:
        return decode_file(layer, header, err);
    case AE_IFLNK:
        return decode_symlink(entry, header, err);
    case AE_IFCHR:
    case AE_IFBLK:
        return decode_device(entry, header, err);
    case AE_IFDIR:
        entry->type = CI_DIRECTORY;
        return 0;
    case AE_IFIFO:
        entry->type = CI_FIFO;
        return 0;
    default:
        return cc_err_set(err, CC_PROTOCOL, "unknown file type");
    }
}

static int decode_attributes(struct ci_layer *layer, struct archive_entry *header, struct cc_err *err) {
    int64_t uid = archive_entry_uid(header), gid = archive_entry_gid(header);
    if (uid < 0 || uid >= UINT32_MAX || gid < 0 || gid >= UINT32_MAX)
        return cc_err_set(err, CC_PROTOCOL, "the owner %" PRId64 ":%" PRId64 " is out of range", uid, gid);
    int rc = ci_xattrs_encode(header, &layer->xattrs, err);
    /* As in containerd, a time before 1970 becomes 1970. */
    bool has_time = archive_entry_mtime(header) >= 0;
    layer->entry.attributes = (struct ci_attributes){
        .mode = archive_entry_perm(header) & 07777,
        .uid = (uint32_t)uid,
        .gid = (uint32_t)gid,
        .seconds = has_time ? archive_entry_mtime(header) : 0,
        .nanoseconds = has_time ? (uint32_t)archive_entry_mtime_nsec(header) : 0,
        .xattrs = layer->xattrs.data,
        .xattr_bytes = layer->xattrs.len,
    };
    return rc;
}

static int decode(struct ci_layer *layer, struct archive_entry *header, struct cc_err *err) {
    const char *path = archive_entry_pathname(header);
    if (!path)
        path = "";
    layer->entry = (struct ci_entry){.path = layer->path.text};
    layer->path_is_absolute = path[0] == '/';
    layer->bytes_needed = archive_filter_bytes(layer->archive, 0);
    int rc = ci_path_set(&layer->path, path, err);
    if (rc == 0)
        rc = decode_attributes(layer, header, err);
    if (rc == 0)
        rc = decode_type(layer, header, err);
    if (rc < 0)
        cc_err_wrap(err, "entry \"%.150s\"", path);
    return rc;
}

int ci_layer_next(struct ci_layer *layer, const struct ci_entry **ret, struct cc_err *err) {
    *ret = NULL;
    if (!layer->archive && open_archive(layer) != ARCHIVE_OK)
        return failure(layer, err);
    struct archive_entry *header = NULL;
    int status = archive_read_next_header(layer->archive, &header);
    if (status == ARCHIVE_EOF)
        return read_to_end(layer, err);
    /* That warning says that a name is not ASCII, and was taken as it is. */
    if (status != ARCHIVE_OK && !(status == ARCHIVE_WARN && archive_errno(layer->archive) == EILSEQ))
        return failure(layer, err);
    *ret = &layer->entry;
    return decode(layer, header, err);
}

bool ci_layer_path_is_absolute(const struct ci_layer *layer) {
    return layer->path_is_absolute;
}

int ci_layer_copy(struct ci_layer *layer, struct ci_output *output, struct cc_err *err) {
    int64_t size = layer->entry.size, done = 0;
    while (done < size) {
        const void *bytes = NULL;
        size_t count = 0;
        la_int64_t offset = 0;
        int status = archive_read_data_block(layer->archive, &bytes, &count, &offset);
        if (status == ARCHIVE_EOF)
            break;
        if (status != ARCHIVE_OK)
            return failure(layer, err);
        if (offset < done || offset > size - (int64_t)count)
            return cc_err_set(err, CC_PROTOCOL, "entry \"%.150s\": invalid map of a sparse file", layer->entry.path);
        int rc = ci_output_zeros(output, offset - done, err);
        if (rc == 0)
            rc = ci_output_write(output, bytes, count, err);
        if (rc < 0)
            return rc;
        done = offset + (int64_t)count;
    }
    return ci_output_zeros(output, size - done, err);
}
