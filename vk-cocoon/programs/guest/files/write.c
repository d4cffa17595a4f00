#include "files/write.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "system/entropy.h"
#include "system/io.h"

static char draft[PATH_MAX + NAME_MAX];

bool cg_copy_bytes(int from, int to, uint64_t bytes) {
    static char chunk[64 << 10];

    for (uint64_t done = 0; done < bytes;) {
        ssize_t count = read(from, chunk, MIN(sizeof chunk, bytes - done));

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

static void abandon(int number) {
    unlink(draft);
    signal(number, SIG_DFL);
    raise(number);
}

/* Where the file system allows it, the draft has no name until it is complete. */
static bool write_draft(const char *directory, uint64_t bytes, mode_t mode) {
    int fd CG_AUTO_CLOSE = open(directory, O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);
    char *unnamed CG_AUTO_FREE = fd >= 0 ? cg_format("/proc/self/fd/%d", fd) : NULL;

    if (!unnamed)
        fd = open(draft, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    return fd >= 0 && cg_copy_bytes(STDIN_FILENO, fd, bytes) && fchmod(fd, mode) == 0 &&
           (!unnamed || linkat(AT_FDCWD, unnamed, AT_FDCWD, draft, AT_SYMLINK_FOLLOW) == 0);
}

bool cg_write_replacing(const char *path, uint64_t bytes, mode_t mode) {
    const char *slash = strrchr(path, '/');
    char *directory CG_AUTO_FREE = cg_format("%.*s.", slash ? (int)(slash + 1 - path) : 0, path);
    struct stat old = {.st_mode = 0644};

    if (stat(path, &old) == 0 && !S_ISREG(old.st_mode)) {
        errno = S_ISDIR(old.st_mode) ? EISDIR : EINVAL;
        return cg_fail("replace %s, which is not a regular file", path);
    }
    snprintf(draft, sizeof draft, "%s/.cocoon-write-%" PRIx64, directory, cg_random());
    signal(SIGTERM, abandon);
    if (write_draft(directory, bytes, mode == CG_KEEP_MODE ? old.st_mode & ALLPERMS : mode) && rename(draft, path) == 0)
        return true;
    int cause = errno;

    unlink(draft);
    errno = cause;
    return cg_fail("write %s", path);
}

bool cg_write_in_place(const char *path, uint64_t bytes, mode_t mode) {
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
    return (fd >= 0 && (mode == CG_KEEP_MODE || fchmod(fd, mode) == 0) &&
            (is_new || ftruncate(fd, 0) == 0 || errno == EINVAL) && cg_copy_bytes(STDIN_FILENO, fd, bytes)) ||
           cg_fail("write %s", path);
}
