#include "system/io.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <time.h>

#include "system/text.h"

#define PATH_STEPS_MAX 128

void cg_close(int *fd) {
    int cause = errno;

    if (*fd >= 0)
        close(*fd);
    *fd = -1;
    errno = cause;
}

bool cg_write_all(int fd, const void *data, size_t bytes) {
    for (size_t done = 0; done < bytes;) {
        ssize_t count = TEMP_FAILURE_RETRY(write(fd, (const char *)data + done, bytes - done));

        if (count <= 0)
            return false;
        done += (size_t)count;
    }
    return true;
}

bool cg_read_exactly(int fd, void *data, size_t bytes) {
    for (size_t done = 0; done < bytes;) {
        ssize_t count = read(fd, (char *)data + done, bytes - done);

        if (count == 0)
            errno = ENODATA;
        if (count <= 0)
            return false;
        done += (size_t)count;
    }
    return true;
}

char *cg_read_all(int fd, size_t most, size_t *ret_bytes) {
    size_t bytes = 0, capacity = 4096;
    char *data = cg_resize(NULL, capacity);
    ssize_t count;

    while ((count = read(fd, data + bytes, capacity - bytes)) > 0) {
        bytes += (size_t)count;
        if (bytes > most) {
            errno = EFBIG;
            break;
        }
        if (bytes == capacity)
            data = cg_resize(data, capacity *= 2);
    }
    if (count != 0) {
        free(data);
        return NULL;
    }
    data[bytes] = '\0';
    if (ret_bytes)
        *ret_bytes = bytes;
    return data;
}

char *cg_read_file(int directory, const char *path, size_t most, size_t *ret_bytes) {
    int fd CG_AUTO_CLOSE = openat(directory, path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
    struct stat status;

    if (fd < 0 || fstat(fd, &status) < 0)
        return NULL;
    errno = EINVAL;
    return S_ISREG(status.st_mode) ? cg_read_all(fd, most, ret_bytes) : NULL;
}

bool cg_read_record(int directory, const char *path, void *ret, size_t bytes) {
    size_t found = 0;
    char *data = cg_read_file(directory, path, bytes, &found);

    if (data && found == bytes)
        memcpy(ret, data, bytes);
    else
        memset(ret, 0, bytes);
    free(data);
    return found == bytes;
}

bool cg_write_text(int directory, const char *path, const char *text) {
    int fd CG_AUTO_CLOSE = openat(directory, path, O_WRONLY | O_TRUNC | O_CLOEXEC | O_NONBLOCK | O_NOFOLLOW);

    return fd >= 0 && cg_write_all(fd, text, strlen(text));
}

bool cg_replace_file(int directory, const char *path, const void *data, size_t bytes) {
    char *draft CG_AUTO_FREE = cg_format("%s.new", path);
    int fd CG_AUTO_CLOSE = openat(directory, draft, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600);

    return fd >= 0 && cg_write_all(fd, data, bytes) && renameat(directory, draft, directory, path) == 0;
}

bool cg_install_text(const char *path, const char *text, mode_t mode, uid_t owner, gid_t group) {
    bool is_new = access(path, F_OK) < 0;
    char *file CG_AUTO_FREE = cg_make_path(path, S_IFREG) ? realpath(path, NULL) : NULL;

    if (!file || (is_new && chmod(file, mode) < 0))
        return false;
    char *draft CG_AUTO_FREE = cg_format("%s.XXXXXX", file);
    int fd CG_AUTO_CLOSE = mkostemp(draft, O_CLOEXEC);

    if (fd < 0)
        return false;
    if (cg_write_all(fd, text, strlen(text)) && fchown(fd, owner, group) == 0 && fchmod(fd, mode) == 0 &&
        rename(draft, file) == 0)
        return true;
    unlink(draft);
    return false;
}

int cg_lock(int directory, const char *path, bool waits) {
    int fd = openat(directory, path, O_RDONLY | O_CREAT | O_CLOEXEC, 0600);

    if (fd >= 0 && flock(fd, LOCK_EX | (waits ? 0 : LOCK_NB)) < 0)
        cg_close(&fd);
    return fd;
}

static bool make_path(const char *path, mode_t type, int *steps) {
    const char *slash = strrchr(path, '/');
    char target[PATH_MAX] = "";
    struct stat status;

    if (stat(path, &status) == 0)
        return true;
    if (errno != ENOENT || !slash || ++*steps > PATH_STEPS_MAX)
        return false;
    char *parent CG_AUTO_FREE = cg_format("%.*s", (int)MAX(slash - path, 1), path);

    if (readlink(path, target, sizeof target - 1) > 0) {
        char *followed CG_AUTO_FREE = cg_format("%s/%s", target[0] == '/' ? "" : parent, target);

        return make_path(followed, type, steps);
    }
    if (!make_path(parent, S_IFDIR, steps) || stat(parent, &status) < 0)
        return false;
    if ((type == S_IFDIR ? mkdir(path, 0755) : mknod(path, S_IFREG | 0644, 0)) < 0)
        return errno == EEXIST;
    return utimensat(AT_FDCWD, parent, (struct timespec[]){status.st_atim, status.st_mtim}, 0) == 0;
}

bool cg_make_path(const char *path, mode_t type) {
    return make_path(path, type, &(int){0});
}

int64_t cg_now_ms(void) {
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

int cg_ms_until(int64_t deadline_ms) {
    if (deadline_ms == CG_NEVER)
        return -1;
    int64_t left = deadline_ms - cg_now_ms();

    return (int)MIN(MAX(left, 0), INT_MAX);
}

void cg_pause_ms(int ms) {
    poll(NULL, 0, ms);
}

bool cg_await_readable(int fd, int64_t deadline_ms) {
    return poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, cg_ms_until(deadline_ms)) > 0;
}
