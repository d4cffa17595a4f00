#include "files/copy.h"

#include <errno.h>
#include <fts.h>
#include <limits.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include "files/write.h"
#include "system/io.h"
#include "system/text.h"

/* The first copy of a file that has several names. */
struct original {
    ino_t inode;
    char path[];
};

static int by_inode(const void *a, const void *b) {
    ino_t first = ((const struct original *)a)->inode, second = ((const struct original *)b)->inode;

    return (first > second) - (first < second);
}

/* Returns the path of the file's earlier copy, or NULL after noting `to` as that. */
static const char *find_original(void **originals, ino_t inode, const char *to) {
    struct original *added = cg_resize(NULL, sizeof *added + strlen(to) + 1);

    added->inode = inode;
    cg_copy(added->path, strlen(to) + 1, to);
    struct original **found = tsearch(added, originals, by_inode);

    if (found && *found == added)
        return NULL;
    free(added);
    return found ? (*found)->path : NULL;
}

static bool copy_extended_attributes(const char *from, const char *to) {
    char *names CG_AUTO_FREE = cg_resize(NULL, XATTR_LIST_MAX);
    char *value CG_AUTO_FREE = cg_resize(NULL, XATTR_SIZE_MAX);
    ssize_t length = llistxattr(from, names, XATTR_LIST_MAX);

    for (ssize_t at = 0; at < length; at += (ssize_t)strlen(names + at) + 1) {
        ssize_t bytes = lgetxattr(from, names + at, value, XATTR_SIZE_MAX);

        if (bytes < 0 || lsetxattr(to, names + at, value, (size_t)bytes, 0) < 0)
            return false;
    }
    return length >= 0 || errno == ENOTSUP;
}

/* The owner comes first, since a change of it clears set-id bits and capabilities. */
static bool copy_attributes(const char *from, const char *to, const struct stat *status) {
    return lchown(to, status->st_uid, status->st_gid) == 0 &&
           (S_ISLNK(status->st_mode) || chmod(to, status->st_mode & ALLPERMS) == 0) &&
           copy_extended_attributes(from, to) &&
           utimensat(AT_FDCWD, to, (struct timespec[]){status->st_atim, status->st_mtim}, AT_SYMLINK_NOFOLLOW) == 0;
}

static bool copy_content(const char *from, const char *to, const struct stat *status) {
    char target[PATH_MAX] = "";

    if (S_ISLNK(status->st_mode))
        return readlink(from, target, sizeof target - 1) > 0 && symlink(target, to) == 0;
    if (!S_ISREG(status->st_mode))
        return mknod(to, status->st_mode, status->st_rdev) == 0;
    int source CG_AUTO_CLOSE = open(from, O_RDONLY | O_CLOEXEC);
    int copy CG_AUTO_CLOSE = source < 0 ? -1 : open(to, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);

    return copy >= 0 && cg_copy_bytes(source, copy, (uint64_t)status->st_size);
}

static bool copy_entry(const FTSENT *entry, const char *to, void **originals) {
    const struct stat *status = entry->fts_statp;

    errno = entry->fts_errno;
    if (entry->fts_info == FTS_DNR || entry->fts_info == FTS_NS || entry->fts_info == FTS_ERR)
        return false;
    if (entry->fts_info == FTS_D)
        return mkdir(to, 0700) == 0;
    if (entry->fts_info == FTS_DP)
        return copy_attributes(entry->fts_path, to, status);
    const char *original = status->st_nlink > 1 ? find_original(originals, status->st_ino, to) : NULL;

    if (original)
        return link(original, to) == 0;
    return copy_content(entry->fts_path, to, status) && copy_attributes(entry->fts_path, to, status);
}

static FTS *open_walk(const char *path) {
    return fts_open((char *[]){(char *)path, NULL}, FTS_PHYSICAL | FTS_XDEV | FTS_NOCHDIR, NULL);
}

bool cg_directory_exceeds(const char *path, uint64_t most) {
    FTS *walk = open_walk(path);
    uint64_t bytes = 0;

    if (!walk)
        return false;
    for (FTSENT *entry; bytes <= most && (entry = fts_read(walk));) {
        if (entry->fts_info == FTS_F)
            bytes += (uint64_t)entry->fts_statp->st_size;
    }
    fts_close(walk);
    return bytes > most;
}

bool cg_copy_directory(const char *from, const char *to, uint64_t *bytes) {
    FTS *walk = open_walk(from);
    void *originals = NULL;
    bool is_ok = true;

    if (!walk)
        return cg_fail("open %s", from);
    for (FTSENT *entry; is_ok && (entry = fts_read(walk));) {
        char *path CG_AUTO_FREE = cg_format("%s/%s", to, entry->fts_path + strlen(from));

        is_ok = copy_entry(entry, path, &originals) || cg_fail("copy %s", entry->fts_path);
        if (entry->fts_info == FTS_F)
            *bytes += (uint64_t)entry->fts_statp->st_size;
    }
    /* At the end of the walk, fts_read sets errno to 0. */
    is_ok = is_ok && (errno == 0 || cg_fail("read %s", from));
    tdestroy(originals, free);
    fts_close(walk);
    return is_ok;
}
