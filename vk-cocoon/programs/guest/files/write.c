#include "files/write.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "files/draft.h"
#include "files/input.h"
#include "system/io.h"
#include "system/text.h"

#define SECOND_POLL_MS 10

bool cg_copy_bytes(int from, int to, uint64_t bytes) {
    for (uint64_t done = 0; done < bytes;) {
        const char *chunk;
        ssize_t count = cg_input_take(from, bytes - done, &chunk);

        if (count == 0) {
            errno = ENODATA;
            return bytes == CG_TO_THE_END;
        }
        if (count < 0 || !cg_write_all(to, chunk, (size_t)count))
            return false;
        done += (size_t)count;
    }
    return true;
}

bool cg_make_parents(const char *path) {
    for (const char *slash = strchr(path, '/'); slash; slash = strchr(slash + 1, '/')) {
        char *parent CG_AUTO_FREE = cg_format("%.*s/", (int)(slash - path), path);

        if (access(parent, F_OK) < 0 && (errno != ENOENT || (mkdir(parent, 0777) < 0 && errno != EEXIST)))
            return cg_fail("mkdir %s", parent);
    }
    return true;
}

/* Python takes its bytecode for current while the source has the same size and the same time in whole seconds. So a
 * source that is rewritten within one second waits for the next. */
static void outdate_bytecode(const char *path, const struct stat *old) {
    const char *suffix = strrchr(path, '.');
    char *cache CG_AUTO_FREE = cg_format("%.*s__pycache__", (int)(basename(path) - path), path);
    struct stat status;

    if (!suffix || !cg_equal(suffix, ".py") || stat(path, &status) < 0 || status.st_size != old->st_size ||
        status.st_mtime != old->st_mtime || access(cache, F_OK) < 0)
        return;
    while (time(NULL) == old->st_mtime)
        cg_pause_ms(SECOND_POLL_MS);
    utimensat(AT_FDCWD, path, NULL, 0);
}

/* NFS and FUSE report a failed write when a descriptor is closed. */
static bool flush(int fd) {
    int copy = fcntl(fd, F_DUPFD_CLOEXEC, 0);

    return copy >= 0 && close(copy) == 0;
}

static bool overwrite(const char *path, int from, uint64_t bytes, mode_t mode) {
    /* With O_CREAT, fs.protected_regular refuses another user's file in /tmp even to root. */
    int fd CG_AUTO_CLOSE = open(path, O_WRONLY | O_NOCTTY | O_CLOEXEC);
    bool is_new = fd < 0 && errno == ENOENT;

    if (is_new) {
        fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, mode == CG_KEEP_MODE ? 0644 : 0600);
        /* This overrides the umask, and programs for E2B expect its event. Some file systems refuse it. */
        if (fd >= 0 && mode == CG_KEEP_MODE)
            (void)fchmod(fd, 0644);
    }
    /* A mode that cannot be set must not cost the content. Devices and pipes cannot be truncated. */
    return fd >= 0 && (mode == CG_KEEP_MODE || fchmod(fd, mode) == 0) &&
           (is_new || ftruncate(fd, 0) == 0 || errno == EINVAL) && cg_copy_bytes(from, fd, bytes) && flush(fd);
}

/* The regular file that is to be written. */
struct target {
    const char *path;
    int from; /* has the new content */
    bool exists;
    struct stat old;
    mode_t mode; /* the new one, or CG_KEEP_MODE */
    bool may_overwrite;
};

static bool inspect(const char *path, int from, mode_t mode, struct target *ret) {
    *ret = (struct target){.path = path, .from = from, .old.st_mode = S_IFREG | 0644, .mode = mode};
    ret->exists = stat(path, &ret->old) == 0;
    errno = S_ISDIR(ret->old.st_mode) ? EISDIR : EINVAL;
    return S_ISREG(ret->old.st_mode) || cg_fail("replace %s, which is not a regular file", path);
}

static bool is_link(const char *path) {
    struct stat status;

    return lstat(path, &status) == 0 && S_ISLNK(status.st_mode);
}

/* Always false before Linux 5.8. */
static bool is_mount_point(const char *path) {
    struct statx status;

    return statx(AT_FDCWD, path, AT_SYMLINK_NOFOLLOW, 0, &status) == 0 &&
           (status.stx_attributes & STATX_ATTR_MOUNT_ROOT);
}

/* Whether a user other than root would lose access if the draft replaced the old file. */
static bool locks_out(int draft, const struct stat *old) {
    mode_t only_for_group = (old->st_mode >> 3) & ~old->st_mode & S_IRWXO;
    struct stat status;

    return fstat(draft, &status) < 0 || (status.st_uid != old->st_uid && old->st_uid != 0) ||
           (status.st_gid != old->st_gid && old->st_gid != 0 && only_for_group);
}

static bool replace(const struct target *target, uint64_t bytes) {
    const char *path = target->path;
    int draft CG_AUTO_CLOSE = cg_draft_open(path);
    /* In /proc, a new file beside an existing one fails with ENOENT. */
    int cause = draft < 0 && !(errno == ENOENT && target->exists) ? errno : EPERM;
    bool is_faithful = draft >= 0 && (!target->exists || cg_draft_take_owner(draft, &target->old));
    mode_t mode = target->mode;

    if (!is_faithful && (target->may_overwrite || is_mount_point(path)) && eaccess(path, W_OK) == 0)
        return overwrite(path, target->from, bytes, mode);
    if (!is_faithful && (draft < 0 || locks_out(draft, &target->old))) {
        errno = cause;
        return false;
    }
    if (mode == CG_KEEP_MODE)
        mode = target->old.st_mode & (is_faithful ? ALLPERMS : ACCESSPERMS);
    if (!cg_copy_bytes(target->from, draft, bytes))
        return false;
    cg_draft_take_attributes(draft, path);
    if (fchmod(draft, mode) < 0 || !flush(draft))
        return false;
    /* A mount point cannot be replaced. With the draft, it still keeps its content if the input breaks off. */
    return cg_draft_commit(draft, path) ||
           (errno == EBUSY && lseek(draft, 0, SEEK_SET) == 0 && overwrite(path, draft, CG_TO_THE_END, target->mode));
}

static bool write_target(const struct target *target, uint64_t bytes) {
    bool is_ok = replace(target, bytes);

    cg_draft_discard();
    if (is_ok)
        outdate_bytecode(target->path, &target->old);
    return is_ok || cg_fail("write %s", target->path);
}

static bool write_replacing(const char *path, int from, uint64_t bytes, mode_t mode) {
    struct target target;

    if (!inspect(path, from, mode, &target))
        return false;
    /* The file behind a link stays, and gives the new one only its permissions. */
    if (is_link(path)) {
        target.exists = false;
        target.old.st_mode &= ACCESSPERMS;
    }
    return write_target(&target, bytes);
}

bool cg_write_replacing(const char *path, uint64_t bytes, mode_t mode) {
    return write_replacing(path, STDIN_FILENO, bytes, mode);
}

static bool write_copy(const char *path, int from, uint64_t bytes, mode_t mode) {
    char *resolved CG_AUTO_FREE = NULL;
    struct target target;

    if (!inspect(path, from, mode, &target))
        return false;
    /* access() lets the kernel refuse a link under fs.protected_symlinks, which realpath() would follow. */
    if (is_link(path)) {
        if (access(path, F_OK) < 0 || !(resolved = realpath(path, NULL)))
            return cg_fail("follow the symbolic link %s", path);
        target.path = resolved;
    }
    if (target.exists) {
        mode_t old = target.old.st_mode & ACCESSPERMS;
        bool becomes_program = mode != CG_KEEP_MODE && (mode & S_IXUSR) && !(old & S_IXUSR);

        target.mode = becomes_program ? old | (old & (S_IRUSR | S_IRGRP | S_IROTH)) >> 2 : CG_KEEP_MODE;
        target.may_overwrite = true;
    }
    return write_target(&target, bytes);
}

bool cg_write_copy(const char *path, uint64_t bytes, mode_t mode) {
    return write_copy(path, STDIN_FILENO, bytes, mode);
}

/* Closes the file, and removes it after a failure. */
static bool fill_new(int fd, const char *path, uint64_t bytes, mode_t mode) {
    struct stat status;
    bool is_ok = cg_copy_bytes(STDIN_FILENO, fd, bytes) && fstat(fd, &status) == 0 &&
                 ((status.st_mode & ALLPERMS) == mode || fchmod(fd, mode) == 0);

    if (close(fd) == 0 && is_ok)
        return true;
    int cause = errno;

    unlink(path);
    errno = cause;
    return cg_fail("write %s", path);
}

/* A new file whose content has arrived needs no draft, which would cost more than the file itself. Returns false if it
 * has done nothing. */
static bool write_if_new(const char *path, uint64_t bytes, mode_t mode, bool *ret_is_ok) {
    sigset_t term, usual;

    if (mode == CG_KEEP_MODE || !cg_input_has(STDIN_FILENO, bytes))
        return false;
    sigemptyset(&term);
    sigaddset(&term, SIGTERM);
    sigprocmask(SIG_BLOCK, &term, &usual);
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);

    *ret_is_ok = fd >= 0 && fill_new(fd, path, bytes, mode);
    sigprocmask(SIG_SETMASK, &usual, NULL);
    return fd >= 0;
}

static bool write_entry(const char *path, int from, uint64_t bytes, mode_t mode) {
    return (is_link(path) ? write_replacing : write_copy)(path, from, bytes, mode);
}

bool cg_write_entry(const char *path, uint64_t bytes, mode_t mode) {
    bool is_ok;

    return write_if_new(path, bytes, mode, &is_ok) ? is_ok : write_entry(path, STDIN_FILENO, bytes, mode);
}

bool cg_write_hard_link(const char *path, const char *first, mode_t mode) {
    struct stat file, old;

    if (link(first, path) == 0)
        return true;
    if (lstat(first, &file) < 0)
        return cg_fail("link %s to %s", path, first);
    if (lstat(path, &old) == 0) {
        bool is_alike = old.st_mode == file.st_mode && old.st_uid == file.st_uid && old.st_gid == file.st_gid;

        if ((old.st_dev == file.st_dev && old.st_ino == file.st_ino) ||
            ((is_alike || S_ISLNK(old.st_mode)) && cg_draft_link(first, path)))
            return true;
    }
    int from CG_AUTO_CLOSE = open(first, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);

    return from >= 0 ? write_entry(path, from, (uint64_t)file.st_size, mode) : cg_fail("copy %s to %s", first, path);
}

bool cg_write_in_place(const char *path, uint64_t bytes, mode_t mode) {
    struct stat old;
    bool exists = stat(path, &old) == 0;

    if (!overwrite(path, STDIN_FILENO, bytes, mode))
        return cg_fail("write %s", path);
    if (exists)
        outdate_bytecode(path, &old);
    return true;
}
