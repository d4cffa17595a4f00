/* `vm restore` needs no free space, because it takes over an overlay of more than 64 MiB, and any disk whose copy would
 * not leave the reserve, and then removes the snapshot once the guest is loaded. */
#include "machine/disk.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "cli/backend.h"
#include "host/files.h"
#include "host/sync.h"
#include "host/util.h"
#include "machine/child.h"
#include "machine/overlay.h"
#include "machine/qcow2.h"
#include "machine/saved_file.h"
#include "machine/space.h"
#include "store/store.h"

bool disk_is_overlay(const char *directory) {
    return !has_file(directory, DISK_FILE) && has_file(directory, OVERLAY_FILE);
}

static const char *top_name(const char *directory) {
    return disk_is_overlay(directory) ? OVERLAY_FILE : DISK_FILE;
}

struct disk disk_open(const char *directory, int access) {
    return (struct disk){open_file(directory, top_name(directory), access),
                         disk_is_overlay(directory) ? open_file(directory, OVERLAY_BASE, O_RDONLY) : -1};
}

void disk_close(struct disk *disk) {
    cc_fd_close_p(&disk->top);
    cc_fd_close_p(&disk->base);
}

static void walk_overlay(const struct changes *changes, struct visitor visitor) {
    const struct disk *disk = changes->ctx;
    struct cc_err err;
    if (qcow2_walk(disk->top, changes->file_bytes, visitor, &err))
        die("read the guest's disk: %s", err.msg);
}

static void read_overlay(const struct changes *changes, int64_t offset, void *into, size_t count) {
    const struct disk *disk = changes->ctx;
    if (!read_all_at(disk->top, into, count, offset))
        die("read the guest's disk: %m");
}

struct changes disk_changes(struct disk *disk) {
    return (struct changes){DISK_FILE, disk->base, file_size(disk->base), walk_overlay, read_overlay, disk};
}

static struct stat status_of(const char *directory, const char *name) {
    char path[PATH_BYTES];
    struct stat status = {0};
    path_of(path, "%s/%s", directory, name);
    if (lstat(path, &status) && errno != ENOENT)
        die("stat %s: %m", path);
    return status;
}

bool disk_is_shared(const char *directory) {
    return status_of(directory, top_name(directory)).st_nlink > 1;
}

bool disk_is_shared_with(const char *directory, const char *files) {
    struct stat own = status_of(directory, top_name(directory));
    struct stat other = status_of(files, disk_is_overlay(directory) ? DISK_FILE CC_LAYERED_DELTA : DISK_FILE);
    return own.st_nlink > 0 && own.st_dev == other.st_dev && own.st_ino == other.st_ino;
}

int disk_draft(const char *directory) {
    remove_file(directory, DISK_DRAFT);
    int draft = open(directory, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    return draft >= 0 ? draft : open_file(directory, DISK_DRAFT, O_RDWR | O_CREAT | O_EXCL);
}

/* btrfs otherwise writes every change to new space, and keeps a whole extent while any part of it is in use. A guest
 * could then fill the host without growing its disk. New files inherit the flag. */
static void make_guest_dir(const char *directory) {
    make_dirs(directory);
    int fd cc_cleanup(cc_fd_close_p) = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC), flags = 0;
    if (is_on_btrfs(directory) && ioctl(fd, FS_IOC_GETFLAGS, &flags) == 0 && !(flags & FS_NOCOW_FL))
        ioctl(fd, FS_IOC_SETFLAGS, &(int){flags | FS_NOCOW_FL});
}

static void settle(const char *directory) {
    make_guest_dir(directory);
    remove_file(directory, DISK_DRAFT);
    overlay_settle(directory, disk_is_overlay(directory));
}

/* False, with errno, if the file cannot be linked there. DISK_DRAFT exists only if it is that file. */
static bool commit(int file, const char *directory, const char *name) {
    char path[PATH_BYTES];
    path_of(path, "/proc/self/fd/%d", file);
    sync_path(path);
    if (!link_file(file, directory, DISK_DRAFT) && errno != EEXIST)
        return false;
    rename_file(directory, DISK_DRAFT, name);
    sync_path(directory);
    settle(directory);
    return true;
}

static void commit_draft(int draft, const char *directory, const char *name) {
    if (!commit(draft, directory, name))
        die("write %s/%s: %m", directory, name);
}

void disk_create(const char *directory, int64_t bytes) {
    const char *const words[] = {
        "mkfs.ext4",  "-qF", "-m0", "-O^resize_inode", "-Elazy_itable_init=1,lazy_journal_init=1,root_owner=0:0",
        JAIL_PATH(3), NULL};
    make_guest_dir(directory);
    int disk cc_cleanup(cc_fd_close_p) = disk_draft(directory);
    const char *failure = ftruncate(disk, bytes)
                              ? strerror(errno)
                              : child_run((struct child){.words = words, .files = {-1, -1, -1, disk}, .file_count = 4});
    if (failure)
        die("create %s/" DISK_FILE ": %s", directory, failure);
    commit_draft(disk, directory, DISK_FILE);
}

/* A draft with the file's content. -1 if it would leave less than floor_bytes free. */
static int try_copy(int file, const char *directory, int64_t floor_bytes) {
    if (space_missing(directory, allocated_bytes(file), floor_bytes) > 0)
        return -1;
    int draft = disk_draft(directory);
    if (!copy_data_leaving(file, draft, floor_bytes, DISK_FILE)) {
        cc_fd_close_p(&draft);
        remove_file(directory, DISK_DRAFT);
    }
    return draft;
}

static int copy(int file, const char *directory) {
    space_require(directory, allocated_bytes(file), SPACE_FLOOR_BYTES, "copy the guest's disk");
    int draft = try_copy(file, directory, SPACE_FLOOR_BYTES);
    if (draft < 0)
        die("copy the guest's disk to %s: " SPACE_NONE, directory);
    return draft;
}

static int64_t flat_bytes(struct cc_layered_file *saved) {
    const struct changes changes = saved_changes(saved, DISK_FILE);
    return changes_tally(&changes).flat;
}

static bool has_spare_space(struct cc_layered_file *saved, const char *directory) {
    return space_can_spare(directory, flat_bytes(saved));
}

/* `bytes` is the size of the copy, and must be at least that of the saved disk. */
static void copy_flat(struct cc_layered_file *saved, const char *directory, int64_t bytes) {
    const struct changes changes = saved_changes(saved, DISK_FILE);
    space_require(directory, flat_bytes(saved), SPACE_FLOOR_BYTES, "copy the guest's disk");
    int draft cc_cleanup(cc_fd_close_p) = saved->delta < 0 ? copy(saved->base, directory) : disk_draft(directory);
    if (saved->delta >= 0)
        changes_flatten(&changes, draft, false);
    if (bytes > changes.file_bytes && ftruncate(draft, bytes))
        die("extend the guest's disk in %s: %m", directory);
    commit_draft(draft, directory, DISK_FILE);
}

/* Whether another VM could still write to the snapshot's flat disk, as after a hibernate that was interrupted. */
static bool is_top_of_other_vm(const char *files, const char *directory) {
    json_t *all cc_cleanup(cc_json_decref_p) = has_file(files, DISK_FILE) ? store_list("vms") : NULL, *vm;
    size_t index;
    json_array_foreach (all, index, vm) {
        char other[PATH_BYTES];
        guest_dir(other, vm);
        if (!cc_text_equal(other, directory) && disk_is_shared_with(other, files))
            return true;
    }
    return false;
}

/* False, with nothing changed, if the snapshot's file cannot be a base. The link comes before the check, and
 * take_flat_file links before its own, so of two concurrent calls at least one sees the other. */
static bool install_overlay(struct disk disk, const char *files, const char *directory) {
    const struct changes changes = disk_changes(&disk);
    changes_tally(&changes); /* QEMU opens only an overlay that a save can read */
    if (!overlay_propose(directory, disk))
        return false;
    if (is_top_of_other_vm(files, directory)) {
        settle(directory);
        return false;
    }
    saved_protect_base(disk.base);
    overlay_accept(directory);
    overlay_settle(directory, true);
    saved_take_hashes(files, DISK_FILE, directory, DISK_HASHES);
    return true;
}

static bool install_empty_overlay(int base, const char *files, const char *directory) {
    int top cc_cleanup(cc_fd_close_p) = overlay_new(directory, file_size(base));
    return install_overlay((struct disk){top, base}, files, directory);
}

static bool clone_overlay(const struct cc_layered_file *saved, const char *files, const char *directory) {
    if (saved->delta < 0)
        return install_empty_overlay(saved->base, files, directory);
    int top cc_cleanup(cc_fd_close_p) = copy(saved->delta, directory);
    return install_overlay((struct disk){top, saved->base}, files, directory);
}

void disk_clone(const char *files, const char *directory, enum sharing sharing) {
    struct cc_layered_file saved cc_cleanup(cc_layered_close) = saved_open(files, DISK_FILE);
    make_guest_dir(directory);
    bool shares = sharing == SHARE_ALL || (sharing == SHARE_IF_FULL && !has_spare_space(&saved, directory));
    if (!shares || !clone_overlay(&saved, files, directory))
        copy_flat(&saved, directory, saved.extents.file_bytes);
}

void disk_clone_larger(const char *files, const char *directory, int64_t bytes) {
    struct cc_layered_file saved cc_cleanup(cc_layered_close) = saved_open(files, DISK_FILE);
    make_guest_dir(directory);
    copy_flat(&saved, directory, bytes);
}

int64_t disk_saved_bytes(const char *files) {
    struct cc_layered_file saved cc_cleanup(cc_layered_close) = saved_open(files, DISK_FILE);
    return saved.extents.file_bytes;
}

void disk_require_clone_space(const char *files, const char *directory, enum sharing sharing) {
    struct cc_layered_file saved cc_cleanup(cc_layered_close) = saved_open(files, DISK_FILE);
    if (sharing == SHARE_NOTHING || saved.delta >= 0)
        space_require(directory, sharing == SHARE_NOTHING ? flat_bytes(&saved) : allocated_bytes(saved.delta),
                      SPACE_FLOOR_BYTES, "copy the guest's disk");
}

/* Gives the VM its own copy of a top file that it shares with a snapshot, unless that would cut into the reserve. */
static void try_unshare(const char *directory) {
    struct disk disk cc_cleanup(disk_close) = disk_open(directory, O_RDONLY);
    int draft cc_cleanup(cc_fd_close_p) = try_copy(disk.top, directory, space_reserve(directory));
    if (draft >= 0)
        commit_draft(draft, directory, top_name(directory));
}

/* Makes the snapshot's flat file the top. False if it has more links than those two, since it may then be a base. */
static bool take_flat_file(int file, const char *files, const char *directory) {
    if (!disk_is_shared_with(directory, files) && !commit(file, directory, DISK_FILE))
        return false;
    try_unshare(directory);
    return status_of(directory, DISK_FILE).st_nlink <= 2;
}

static bool restore_flat(int file, const char *files, const char *directory, enum sharing sharing) {
    return (sharing != SHARE_ALL && take_flat_file(file, files, directory)) ||
           install_empty_overlay(file, files, directory);
}

static bool restore_layered(const struct cc_layered_file *saved, const char *files, const char *directory) {
    if (!disk_is_shared_with(directory, files) &&
        !install_overlay((struct disk){saved->delta, saved->base}, files, directory))
        return false;
    if (allocated_bytes(saved->delta) <= DELTA_BYTES_SMALL)
        try_unshare(directory);
    return true;
}

void disk_restore(const char *files, const char *directory, enum sharing sharing) {
    struct cc_layered_file saved cc_cleanup(cc_layered_close) = saved_open(files, DISK_FILE);
    settle(directory);
    bool is_done = saved.delta < 0 ? restore_flat(saved.base, files, directory, sharing)
                                   : (sharing == SHARE_ALL || !has_spare_space(&saved, directory)) &&
                                         restore_layered(&saved, files, directory);
    if (!is_done)
        copy_flat(&saved, directory, saved.extents.file_bytes);
}

void disk_prepare_boot(const char *directory) {
    settle(directory);
    if (!disk_is_shared(directory))
        return;
    struct disk disk cc_cleanup(disk_close) = disk_open(directory, O_RDONLY);
    int draft cc_cleanup(cc_fd_close_p) = copy(disk.top, directory);
    commit_draft(draft, directory, top_name(directory));
}
