#include "files/draft.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>

#include "system/entropy.h"
#include "system/io.h"

static char name[PATH_MAX + NAME_MAX];
static bool has_name;

static void abandon(int number) {
    unlink(name);
    signal(number, SIG_DFL);
    raise(number);
}

/* Returns the directory of `path`, which the caller frees. */
static char *choose_name(const char *path) {
    const char *slash = strrchr(path, '/');
    char *directory = cg_format("%.*s.", slash ? (int)(slash + 1 - path) : 0, path);

    snprintf(name, sizeof name, "%s/.cocoon-write-%" PRIx64, directory, cg_random());
    signal(SIGTERM, abandon);
    return directory;
}

/* Where the file system allows it, the draft has no name until it is complete. */
int cg_draft_open(const char *path) {
    char *directory CG_AUTO_FREE = choose_name(path);
    int fd = open(directory, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);

    if (fd >= 0)
        return fd;
    fd = open(name, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    has_name = fd >= 0;
    return fd;
}

bool cg_draft_take_owner(int draft, const struct stat *old) {
    struct stat status;

    if (fstat(draft, &status) < 0)
        return false;
    bool has_group = status.st_gid == old->st_gid || fchown(draft, (uid_t)-1, old->st_gid) == 0;

    return (status.st_uid == old->st_uid || fchown(draft, old->st_uid, (gid_t)-1) == 0) && has_group;
}

void cg_draft_take_attributes(int draft, const char *path) {
    static char names[XATTR_LIST_MAX], value[XATTR_SIZE_MAX];
    ssize_t length = llistxattr(path, names, sizeof names);

    for (ssize_t at = 0; at < length; at += (ssize_t)strlen(names + at) + 1) {
        ssize_t bytes = getxattr(path, names + at, value, sizeof value);

        if (bytes >= 0 && !cg_equal(names + at, "security.capability"))
            fsetxattr(draft, names + at, value, (size_t)bytes, 0);
    }
}

bool cg_draft_commit(int draft, const char *path) {
    char *unnamed CG_AUTO_FREE = cg_format("/proc/self/fd/%d", draft);

    if (!has_name && linkat(AT_FDCWD, unnamed, AT_FDCWD, name, AT_SYMLINK_FOLLOW) < 0)
        return false;
    has_name = rename(name, path) < 0;
    return !has_name;
}

bool cg_draft_link(const char *first, const char *path) {
    free(choose_name(path));
    if (link(first, name) < 0)
        return false;
    bool is_done = rename(name, path) == 0;

    has_name = !is_done;
    cg_draft_discard();
    return is_done;
}

void cg_draft_discard(void) {
    int cause = errno;

    if (has_name)
        unlink(name);
    has_name = false;
    errno = cause;
}
