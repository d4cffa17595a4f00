#include "machine/overlay.h"

#include <errno.h>

#include "host/files.h"
#include "host/sync.h"
#include "host/util.h"
#include "machine/qcow2.h"

#define BASE_PROPOSED OVERLAY_BASE ".new"

int overlay_new(const char *directory, int64_t disk_bytes) {
    int draft = disk_draft(directory);
    struct cc_err err;
    if (qcow2_create(draft, disk_bytes, &err))
        die("create %s/" OVERLAY_FILE ": %s", directory, err.msg);
    return draft;
}

static void remove_durably(const char *directory, const char *name) {
    if (!has_file(directory, name))
        return;
    remove_file(directory, name);
    sync_path(directory);
}

/* The proposed base alone would look like a commit, so it comes last and goes first. */
static void withdraw(const char *directory) {
    remove_durably(directory, BASE_PROPOSED);
    remove_durably(directory, OVERLAY_PROPOSED);
}

static bool link_durably(int fd, const char *directory, const char *name) {
    char path[PATH_BYTES];
    path_of(path, "/proc/self/fd/%d", fd);
    sync_path(path);
    if (!link_file(fd, directory, name))
        return false;
    sync_path(directory);
    return true;
}

bool overlay_propose(const char *directory, struct disk disk) {
    bool is_linked =
        link_durably(disk.top, directory, OVERLAY_PROPOSED) && link_durably(disk.base, directory, BASE_PROPOSED);
    int cause = errno;
    remove_file(directory, DISK_DRAFT);
    if (!is_linked)
        withdraw(directory);
    errno = cause;
    return is_linked;
}

void overlay_accept(const char *directory) {
    remove_file(directory, DISK_HASHES);
    rename_file(directory, OVERLAY_PROPOSED, OVERLAY_FILE);
    sync_path(directory);
}

void overlay_settle(const char *directory, bool is_overlay) {
    if (has_file(directory, OVERLAY_PROPOSED)) {
        withdraw(directory);
    } else if (has_file(directory, BASE_PROPOSED)) {
        rename_file(directory, BASE_PROPOSED, OVERLAY_BASE);
        sync_path(directory);
    }
    if (is_overlay) {
        remove_durably(directory, DISK_FILE);
    } else if (has_file(directory, DISK_FILE)) {
        remove_file(directory, DISK_HASHES);
        remove_file(directory, OVERLAY_FILE);
        remove_file(directory, OVERLAY_BASE);
    }
}
