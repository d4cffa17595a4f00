#include "files/source_file.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"

/* Files in /proc and /sys report a size of 0 or of one page, so one of up to this size is read first. */
#define CHUNK_BYTES ((size_t)64 << 10)

static bool fail(struct kc_source_file *file, int cause) {
    file->failure = strerror(cause);
    errno = cause;
    return false;
}

static bool read_to_end(struct kc_source_file *file) {
    for (ssize_t count = 1; count > 0; cc_buf_commit(&file->content, (size_t)count)) {
        char *space = cc_buf_reserve(&file->content, CHUNK_BYTES);

        if (!space || (count = read(file->fd, space, CHUNK_BYTES)) < 0)
            return fail(file, space ? errno : EFBIG);
    }
    file->bytes = (int64_t)file->content.len;
    return true;
}

bool kc_source_file_open(struct kc_source_file *file, const char *path) {
    struct stat status;

    cc_buf_init(&file->content, KC_UNSIZED_BYTES_MAX + CHUNK_BYTES);
    file->failure = nullptr;
    file->fd = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    if (file->fd < 0 || fstat(file->fd, &status) != 0)
        return fail(file, errno);
    if (!S_ISREG(status.st_mode))
        return fail(file, EINVAL);
    file->bytes = status.st_size;
    file->mode = status.st_mode & ACCESSPERMS;
    return file->bytes > (int64_t)CHUNK_BYTES || read_to_end(file);
}

int kc_source_file_send(struct kc_source_file *file, const struct cc_writer *sink, struct cc_err *err) {
    if (file->content.len > 0)
        return sink->write(sink->ctx, file->content.data, file->content.len, err);
    char *chunk = cc_buf_reserve(&file->content, CHUNK_BYTES);
    int rc = 0;

    for (int64_t left = file->bytes, count = 0; rc == 0 && left > 0; left -= count) {
        count = read(file->fd, chunk, MIN((size_t)left, CHUNK_BYTES));
        if (count <= 0) {
            file->failure = count < 0 ? strerror(errno) : "it has shrunk meanwhile";
            return 0;
        }
        rc = sink->write(sink->ctx, chunk, (size_t)count, err);
    }
    return rc;
}

void kc_source_file_close(struct kc_source_file *file) {
    cc_fd_close(file->fd);
    cc_buf_done(&file->content);
}
