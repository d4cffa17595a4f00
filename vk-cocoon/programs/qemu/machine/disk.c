#include "machine/disk.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "host/files.h"
#include "host/sync.h"
#include "host/util.h"
#include "machine/jail.h"

#define NEW_FILE DISK_FILE ".new"

static int begin(const char *directory) {
    make_dirs(directory);
    return open_file(directory, NEW_FILE, O_RDWR | O_CREAT | O_TRUNC);
}

static void commit(const char *directory) {
    char from[PATH_BYTES], to[PATH_BYTES];
    path_of(from, "%s/" NEW_FILE, directory);
    path_of(to, "%s/" DISK_FILE, directory);
    sync_path(from);
    if (rename(from, to))
        die("write %s: %m", to);
    sync_path(directory);
}

void disk_create(const char *directory, int64_t bytes) {
    const char *const words[] = {
        "mkfs.ext4",  "-qF", "-m0", "-O^resize_inode", "-Elazy_itable_init=1,lazy_journal_init=1,root_owner=0:0",
        JAIL_PATH(3), NULL};
    int disk cc_cleanup(cc_fd_close_p) = begin(directory);
    const char *failure = ftruncate(disk, bytes)
                              ? strerror(errno)
                              : child_run((struct child){.words = words, .files = {-1, -1, -1, disk}, .file_count = 4});
    if (failure)
        die("create %s/" DISK_FILE ": %s", directory, failure);
    commit(directory);
}

void disk_restore(const char *directory, const char *files) {
    int from cc_cleanup(cc_fd_close_p) = open_file(files, DISK_FILE, O_RDONLY);
    int to cc_cleanup(cc_fd_close_p) = begin(directory);
    copy_data(from, to, true, DISK_FILE);
    commit(directory);
}
