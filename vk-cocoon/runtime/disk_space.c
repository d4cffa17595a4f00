#include "runtime/disk_space.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/free_space.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/qemu_layout.h"
#include "meta/runtime.h"
#include "oci/layered_file.h"
#include "runtime/cli_internal.h"
#include "runtime/host_memory.h"

#define STATUS_BYTES_MAX 65536

static bool measure(void *ctx, int64_t *ret_size, int64_t *ret_free) {
    const struct vk_host_disk *disk = ctx;
    struct statvfs status;

    if (statvfs(disk->root_directory, &status) != 0 || status.f_blocks == 0)
        return false;
    *ret_size = (int64_t)(status.f_blocks * status.f_frsize);
    *ret_free = MAX(0, (int64_t)(status.f_bavail * status.f_frsize) - cc_unaccounted_bytes(disk->root_directory));
    return true;
}

/* Zeroed if the file is absent. */
static struct stat status_of(const char *directory, const char *name) {
    char *path cc_cleanup(cc_free_p) = cc_xasprintf("%s/%s", directory, name);
    struct stat status;

    return stat(path, &status) == 0 ? status : (struct stat){0};
}

static bool has_file(const char *directory, const char *name) {
    return status_of(directory, name).st_nlink > 0;
}

static int64_t bytes_of(const char *directory, const char *name) {
    return (int64_t)status_of(directory, name).st_blocks * S_BLKSIZE;
}

/* A base's mtime distinguishes it from an earlier file with the same inode. Only compacting changes that time. */
static void add_base(struct vk_guest_disk *disk, struct stat base) {
    disk->base_bytes += (int64_t)base.st_blocks * S_BLKSIZE;
    disk->own_base_bytes += base.st_nlink == 1 ? (int64_t)base.st_blocks * S_BLKSIZE : 0;
    disk->bases = disk->bases * 31 + base.st_ino + (uint64_t)base.st_mtim.tv_sec + (uint64_t)base.st_mtim.tv_nsec;
}

/* cocoon-qemu turns that off for new disks on btrfs, but cannot for those of release 0.7.0. */
static bool is_copied_on_write(const char *directory, const char *name) {
    struct statfs system;
    int flags = 0;

    if (statfs(directory, &system) != 0 || system.f_type != BTRFS_SUPER_MAGIC)
        return false;
    char *path cc_cleanup(cc_free_p) = cc_xasprintf("%s/%s", directory, name);
    int fd cc_cleanup(cc_fd_close_p) = open(path, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);

    return ioctl(fd, FS_IOC_GETFLAGS, &flags) == 0 && !(flags & FS_NOCOW_FL);
}

/* cocoon-qemu keeps these files beside the console. Reading them takes no process, so it can be done often. A flat disk
 * can become the base of its next guest, while an overlay has to be copied. */
static bool describe(void *ctx CC_UNUSED, const struct vk_vm *vm, struct vk_guest_disk *ret) {
    const char *slash = strrchr(vm->console, '/');

    if (!slash || !cc_hypervisor_is_cocoon_qemu(vm->hypervisor))
        return false;
    char *directory cc_cleanup(cc_free_p) = cc_xstrndup(vm->console, (size_t)(slash - vm->console));
    struct stat flat = status_of(directory, CC_QEMU_FLAT_DISK),
                disk = flat.st_nlink > 0 ? flat : status_of(directory, CC_QEMU_OVERLAY);
    int64_t bytes = (int64_t)disk.st_blocks * S_BLKSIZE;

    if (disk.st_nlink == 0)
        return false;
    *ret = (struct vk_guest_disk){.bytes = bytes,
                                  .memory_bytes = vk_qemu_memory_to_save(vm, has_file(directory, CC_QEMU_MEMORY_BASE)),
                                  .is_paused = has_file(directory, CC_QEMU_PAUSED),
                                  .resume_bytes = flat.st_nlink > 0 ? 0 : bytes,
                                  .file = disk.st_ino};
    if (is_copied_on_write(directory, flat.st_nlink > 0 ? CC_QEMU_FLAT_DISK : CC_QEMU_OVERLAY))
        ret->rewritten_bytes = vk_process_written_bytes(vm);
    add_base(ret, status_of(directory, CC_QEMU_DISK_BASE));
    add_base(ret, status_of(directory, CC_QEMU_MEMORY_BASE));
    return true;
}

static struct vk_clone_cost free_clone(const struct vk_host_disk *disk, const char *hypervisor) {
    return (struct vk_clone_cost){.prefers_copy = cc_text_equal(disk->cli->restore_mode, "copy"),
                                  .can_be_paused = cc_hypervisor_is_cocoon_qemu(hypervisor)};
}

static struct vk_clone_cost clone_cost(void *ctx, const struct vk_snapshot_record *snapshot, const char *directory) {
    static const char *const memory_files[] = {CC_QEMU_SAVED_MEMORY, CC_QEMU_SAVED_MEMORY CC_LAYERED_BASE,
                                               CC_QEMU_SAVED_MEMORY CC_LAYERED_DELTA};
    const struct vk_host_disk *disk = ctx;
    struct vk_clone_cost cost = free_clone(disk, snapshot->hypervisor);
    char *files cc_cleanup(cc_free_p) =
        *directory ? cc_xstrdup(directory) : cc_xasprintf("%s/%s", disk->snapshot_directory, snapshot->id);

    for (size_t i = 0; i < CC_ARRAY_LENGTH(memory_files); i++) {
        struct stat file = status_of(files, memory_files[i]);

        cost.memory_bytes += (int64_t)file.st_blocks * S_BLKSIZE;
        cost.own_memory_bytes += file.st_nlink == 1 ? (int64_t)file.st_blocks * S_BLKSIZE : 0;
    }
    if (!cc_hypervisor_is_cocoon_qemu(snapshot->hypervisor))
        return cost;
    cost.sharing_bytes = bytes_of(files, CC_QEMU_FLAT_DISK CC_LAYERED_DELTA);
    cost.copying_bytes =
        cost.sharing_bytes + bytes_of(files, CC_QEMU_FLAT_DISK) + bytes_of(files, CC_QEMU_FLAT_DISK CC_LAYERED_BASE);
    cost.released_bytes = cost.sharing_bytes + cost.own_memory_bytes;
    return cost;
}

/* The cocoon CLI may export all of a guest's memory, and zeros are not written. So only its disk is counted. */
static struct vk_clone_cost download_cost(void *ctx, const char *hypervisor, const struct cc_snapshot_file *files,
                                          size_t count) {
    struct vk_clone_cost cost = free_clone(ctx, hypervisor);
    bool is_exact = cc_hypervisor_is_cocoon_qemu(hypervisor);

    for (const struct cc_snapshot_file *file = files; file < files + count; file++) {
        bool is_disk = cc_text_equal(file->name, CC_QEMU_FLAT_DISK) || cc_text_equal(file->name, "overlay.qcow2");
        int64_t bytes = is_exact || is_disk ? MAX(0, MIN(file->size, VK_FILE_BYTES_MAX)) : 0;

        cost.sharing_bytes += bytes;
        cost.copying_bytes += is_exact && is_disk ? 2 * bytes : bytes;
        cost.memory_bytes += cc_text_equal(file->name, CC_QEMU_SAVED_MEMORY) ? bytes : 0;
    }
    cost.released_bytes = cost.memory_bytes;
    return cost;
}

/* `verb` must be a string literal that begins with "vm ". */
static void init_call(struct vk_cli_call *call, const char *verb, const char *vm_id) {
    const char *const words[] = {"vm", verb + strlen("vm "), vm_id};

    vk_cli_call_init(call, verb, vm_id);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(words); i++)
        cc_strlist_add(&call->arguments.words, call->arguments.arena, words[i]);
}

static int set_paused(void *ctx, const char *vm_id, bool is_paused, struct cc_err *err) {
    const struct vk_host_disk *disk = ctx;
    struct vk_cli_call call cc_cleanup(vk_cli_call_done);

    init_call(&call, is_paused ? "vm pause" : "vm unpause", vm_id);
    return vk_cli_run_combined(disk->cli, &call, err);
}

static int compact(void *ctx, const char *vm_id, int64_t *ret_used_bytes, struct cc_err *err) {
    const struct vk_host_disk *disk = ctx;
    struct vk_cli_call call cc_cleanup(vk_cli_call_done);
    json_t *result cc_cleanup(cc_json_decref_p) = NULL;

    init_call(&call, "vm compact", vm_id);
    if (!disk->cli->features.can_share)
        return cc_err_set(err, CC_UNSUPPORTED, "the host's runtime lacks `vm compact`");
    int rc = vk_cli_run_json(disk->cli, &call, STATUS_BYTES_MAX, err);

    if (rc == 0)
        rc = cc_json_parse(call.out.data, call.out.len, STATUS_BYTES_MAX, &result, err);
    if (rc == 0)
        *ret_used_bytes = MAX(0, cc_json_int(result, "used_base_bytes", INT64_MAX));
    return rc;
}

static void set_ballast(void *ctx, int64_t bytes) {
    const struct vk_host_disk *disk = ctx;
    char *path cc_cleanup(cc_free_p) = cc_xasprintf("%s/qemu/ballast", disk->root_directory);
    int fd cc_cleanup(cc_fd_close_p) = bytes > 0 ? open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600) : -1;

    if (bytes == 0)
        unlink(path);
    else if (fd >= 0 && lseek(fd, 0, SEEK_END) < bytes)
        cc_ignore(fallocate(fd, 0, 0, bytes), "the reserve works without it");
}

struct vk_disk_space vk_host_disk_port(struct vk_host_disk *disk) {
    static const struct vk_disk_space_ops ops = {measure,    describe,      set_paused, set_ballast,
                                                 clone_cost, download_cost, compact};

    return (struct vk_disk_space){&ops, disk};
}

/* Allocated blocks: a sparse disk is as long as the guest's from its first day. */
int64_t vk_vm_disk_bytes(const char *root_directory, const char *vm_id) {
    static const char *const backends[] = {"cloudhypervisor", "firecracker", "qemu"};
    int64_t bytes = 0;

    for (size_t i = 0; i < CC_ARRAY_LENGTH(backends) && bytes == 0; i++) {
        char *directory cc_cleanup(cc_free_p) = cc_xasprintf("%s/run/%s/%s", root_directory, backends[i], vm_id);
        struct stat base = status_of(directory, CC_QEMU_DISK_BASE);

        bytes = bytes_of(directory, "overlay.qcow2") + bytes_of(directory, CC_QEMU_FLAT_DISK) +
                bytes_of(directory, CC_QEMU_OVERLAY);
        if (base.st_nlink > 0)
            bytes += (int64_t)base.st_blocks * S_BLKSIZE / (int64_t)base.st_nlink;
    }
    return bytes;
}
