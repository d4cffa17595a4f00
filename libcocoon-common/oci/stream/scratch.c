#include "oci/scratch.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <unistd.h>

#include "aio/io.h"
#include "aio/loop.h"
#include "base/alloc.h"

int cc_scratch_open(const char *directory, int *ret_fd, struct cc_err *err) {
    int fd = open(directory, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    if (fd < 0 && (errno == EOPNOTSUPP || errno == EISDIR)) {
        /* File systems without nameless files: a name that lives for a moment. */
        char *path cc_cleanup(cc_free_p) =
            cc_xasprintf("%s/cocoon-snapshot-%016llx", directory, (unsigned long long)cc_random());
        fd = open(path, O_CREAT | O_EXCL | O_RDWR | O_CLOEXEC, 0600);
        if (fd >= 0)
            unlink(path);
    }
    if (fd < 0)
        return cc_err_errno(err, errno, "spool file in %s", directory);
    *ret_fd = fd;
    return 0;
}

int cc_scratch_write(int fd, int64_t offset, const void *bytes, size_t count, struct cc_err *err) {
    for (size_t done = 0; done < count;) {
        ssize_t written = pwrite(fd, (const char *)bytes + done, count - done, offset + (off_t)done);
        if (written < 0 && errno == EINTR)
            continue;
        if (written <= 0)
            return cc_err_errno(err, written < 0 ? errno : EIO, "write to the spool");
        done += (size_t)written;
    }
    return 0;
}

int cc_scratch_read(int fd, int64_t offset, void *bytes, size_t count, struct cc_err *err) {
    for (size_t done = 0; done < count;) {
        ssize_t got = pread(fd, (char *)bytes + done, count - done, offset + (off_t)done);
        if (got < 0 && errno == EINTR)
            continue;
        if (got <= 0)
            return cc_err_errno(err, got < 0 ? errno : EIO, "read from the spool");
        done += (size_t)got;
    }
    return 0;
}

struct write_job {
    const struct cc_scratch_sink *sink;
    const void *bytes;
    size_t count;
};

static int run_write(void *arg, struct cc_err *err) {
    const struct write_job *job = arg;
    return cc_scratch_write(job->sink->fd, job->sink->offset, job->bytes, job->count, err);
}

int cc_scratch_sink_write(void *sink, const void *bytes, size_t count, struct cc_err *err) {
    struct cc_scratch_sink *into = sink;
    struct write_job job = {into, bytes, count};
    if ((int64_t)count > into->end - into->offset)
        return cc_err_set(err, CC_PROTOCOL, "it is longer than the manifest allows");
    int rc = cc_work(run_write, &job, err);
    if (rc == 0)
        into->offset += (int64_t)count;
    return rc;
}
