#include "runtime/disk_space.h"

#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "meta/runtime.h"
#include "runtime/cli_internal.h"

static bool measure(void *ctx, int64_t *ret_size, int64_t *ret_free) {
    const struct vk_host_disk *disk = ctx;
    struct statvfs status;

    if (statvfs(disk->root_directory, &status) != 0 || status.f_blocks == 0)
        return false;
    *ret_size = (int64_t)(status.f_blocks * status.f_frsize);
    *ret_free = (int64_t)(status.f_bavail * status.f_frsize);
    return true;
}

/* cocoon-qemu keeps both files beside the console, and the RAM as QEMU's descriptor 3. Reading them takes no process,
 * so it can be done often. */
static bool describe(void *ctx CC_UNUSED, const struct vk_vm *vm, struct vk_guest_disk *ret) {
    const char *slash = strrchr(vm->console, '/');
    struct stat status, ram;

    if (!slash || !cc_hypervisor_is_cocoon_qemu(vm->hypervisor))
        return false;
    char *disk cc_cleanup(cc_free_p) = cc_xasprintf("%.*s/cow.raw", (int)(slash - vm->console), vm->console);
    char *mark cc_cleanup(cc_free_p) = cc_xasprintf("%.*s/paused", (int)(slash - vm->console), vm->console);
    char *memory cc_cleanup(cc_free_p) = cc_xasprintf("/proc/%lld/fd/3", (long long)vm->pid);

    if (stat(disk, &status) != 0)
        return false;
    *ret = (struct vk_guest_disk){(int64_t)status.st_blocks * 512,
                                  stat(memory, &ram) == 0 ? (int64_t)ram.st_blocks * 512 : 0, access(mark, F_OK) == 0};
    return true;
}

static int set_paused(void *ctx, const char *vm_id, bool is_paused, struct cc_err *err) {
    const struct vk_host_disk *disk = ctx;
    struct vk_cli_call call cc_cleanup(vk_cli_call_done);
    const char *const words[] = {"vm", is_paused ? "pause" : "unpause", vm_id};

    vk_cli_call_init(&call, is_paused ? "vm pause" : "vm unpause", vm_id);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(words); i++)
        cc_strlist_add(&call.arguments.words, call.arguments.arena, words[i]);
    return vk_cli_run_combined(disk->cli, &call, err);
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
    static const struct vk_disk_space_ops ops = {measure, describe, set_paused, set_ballast};

    return (struct vk_disk_space){&ops, disk};
}
