#include "images/tar_entry.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "aio/fiber.h"
#include "base/alloc.h"
#include "base/file.h"

static int read_failure(const FTSENT *entry, int cause, struct cc_err *err) {
    return cc_err_set(err, CC_IO, "read %.120s: %s", entry->fts_path, strerror(cause));
}

int kc_entry_check_readable(const FTSENT *entry, struct cc_err *err) {
    bool has_failed = entry->fts_info == FTS_DNR || entry->fts_info == FTS_NS || entry->fts_info == FTS_ERR;

    return has_failed ? read_failure(entry, entry->fts_errno, err) : 0;
}

bool kc_entry_is_ordinary(const FTSENT *entry) {
    return entry->fts_info == FTS_D || entry->fts_info == FTS_F || entry->fts_info == FTS_SL;
}

int kc_entry_make_header(const FTSENT *entry, const char *name, uint32_t mode, struct cc_buf *header,
                         char ret_target[PATH_MAX], struct cc_err *err) {
    bool is_file = entry->fts_info == FTS_F, is_link = entry->fts_info == FTS_SL;
    const struct cc_tar_entry fields = {.name = name, .mode = mode, .size = is_file ? entry->fts_statp->st_size : 0};
    enum cc_tar_type type = is_link ? CC_TAR_TYPE_SYMLINK : CC_TAR_TYPE_DIRECTORY;
    ssize_t length = is_link ? readlink(entry->fts_accpath, ret_target, PATH_MAX - 1) : 0;

    if (length < 0)
        return read_failure(entry, errno, err);
    ret_target[length] = '\0';
    cc_buf_clear(header);
    return cc_tar_write_tree_header(header, &fields, is_file ? CC_TAR_TYPE_FILE : type, ret_target, err);
}

int kc_entry_write_content(const FTSENT *entry, const struct cc_writer *sink, char *chunk, struct cc_err *err) {
    static const char padding[CC_TAR_BLOCK_BYTES];

    if (entry->fts_info != FTS_F)
        return 0;
    int fd cc_cleanup(cc_fd_close_p) = open(entry->fts_accpath, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    int64_t left = entry->fts_statp->st_size;
    ssize_t count = -1;

    while (fd >= 0 && (count = read(fd, chunk, KC_ENTRY_CHUNK_BYTES)) > 0 && count <= left) {
        int rc = sink->write(sink->ctx, chunk, (size_t)count, err);

        if (rc != 0 || (rc = cc_yield_if_due(err)) != 0)
            return rc;
        left -= count;
    }
    if (count < 0)
        return read_failure(entry, errno, err);
    if (count > 0 || left > 0)
        return cc_err_set(err, CC_IO, "%.120s has changed its size while it was read; try again", entry->fts_path);
    return sink->write(sink->ctx, padding, cc_tar_padding(entry->fts_statp->st_size), err);
}
