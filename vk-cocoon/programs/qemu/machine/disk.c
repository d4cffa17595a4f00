#include "machine/disk.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "host/files.h"
#include "host/sync.h"
#include "host/util.h"
#include "machine/jail.h"

#define NEW_FILE DISK_FILE ".new"

static void drop_draft(const char *directory) {
    char path[PATH_BYTES];
    path_of(path, "%s/" NEW_FILE, directory);
    if (unlink(path) && errno != ENOENT)
        die("remove %s: %m", path);
}

/* A draft has no name, so it goes with a process that is killed. Some file systems lack O_TMPFILE. */
static int begin(const char *directory) {
    make_dirs(directory);
    drop_draft(directory);
    int draft = open(directory, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    return draft >= 0 ? draft : open_file(directory, NEW_FILE, O_RDWR | O_CREAT | O_EXCL);
}

/* False, with errno, if the file cannot be linked there. NEW_FILE exists only if begin() has made it. */
static bool commit(int file, const char *directory) {
    char open_path[PATH_BYTES], from[PATH_BYTES], to[PATH_BYTES];
    path_of(open_path, "/proc/self/fd/%d", file);
    path_of(from, "%s/" NEW_FILE, directory);
    path_of(to, "%s/" DISK_FILE, directory);
    sync_path(open_path);
    if (linkat(AT_FDCWD, open_path, AT_FDCWD, from, AT_SYMLINK_FOLLOW) && errno != EEXIST)
        return false;
    if (rename(from, to))
        die("write %s: %m", to);
    sync_path(directory);
    return true;
}

void disk_create(const char *directory, int64_t bytes) {
    const char *const words[] = {
        "mkfs.ext4",  "-qF", "-m0", "-O^resize_inode", "-Elazy_itable_init=1,lazy_journal_init=1,root_owner=0:0",
        JAIL_PATH(3), NULL};
    int disk cc_cleanup(cc_fd_close_p) = begin(directory);
    const char *failure = ftruncate(disk, bytes)
                              ? strerror(errno)
                              : child_run((struct child){.words = words, .files = {-1, -1, -1, disk}, .file_count = 4});
    if (failure || !commit(disk, directory))
        die("create %s/" DISK_FILE ": %s", directory, failure ? failure : strerror(errno));
}

static struct stat status_of(const char *directory) {
    char path[PATH_BYTES];
    struct stat status = {0};
    path_of(path, "%s/" DISK_FILE, directory);
    if (lstat(path, &status) && errno != ENOENT)
        die("stat %s: %m", path);
    return status;
}

static bool copy(const char *from, const char *to, int64_t floor_bytes) {
    int source cc_cleanup(cc_fd_close_p) = open_file(from, DISK_FILE, O_RDONLY);
    int draft cc_cleanup(cc_fd_close_p) = begin(to);
    if (!copy_data_leaving(source, draft, floor_bytes, DISK_FILE)) {
        drop_draft(to);
        return false;
    }
    if (!commit(draft, to))
        die("write %s/" DISK_FILE ": %m", to);
    return true;
}

void disk_copy(const char *from, const char *to) {
    if (!copy(from, to, DISK_FLOOR_BYTES))
        die("copy the guest's disk to %s: " DISK_NO_SPACE, to);
}

void disk_share(const char *from, const char *to) {
    int source cc_cleanup(cc_fd_close_p) = open_file(from, DISK_FILE, O_RDONLY);
    make_dirs(to);
    drop_draft(to);
    if (!disk_is_shared_with(from, to) && !commit(source, to))
        disk_copy(from, to);
}

bool disk_unshare(const char *directory, int64_t floor_bytes) {
    return !disk_is_shared(directory) || copy(directory, directory, floor_bytes);
}

bool disk_is_shared(const char *directory) {
    return status_of(directory).st_nlink > 1;
}

bool disk_is_shared_with(const char *directory, const char *files) {
    struct stat own = status_of(directory), other = status_of(files);
    return own.st_nlink > 0 && own.st_dev == other.st_dev && own.st_ino == other.st_ino;
}
