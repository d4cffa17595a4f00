#include "base/free_space.h"

#include <fcntl.h>
#include <linux/btrfs.h>
#include <linux/magic.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"

static int64_t read_counter(const uint8_t *id, const char *name) {
    char *path cc_cleanup(cc_free_p) = cc_xasprintf(
        "/sys/fs/btrfs/%02x%02x%02x%02x-%02x%02x-%02x%02x-%02x%02x-%02x%02x%02x%02x%02x%02x/allocation/data/%s", id[0],
        id[1], id[2], id[3], id[4], id[5], id[6], id[7], id[8], id[9], id[10], id[11], id[12], id[13], id[14], id[15],
        name);
    int fd cc_cleanup(cc_fd_close_p) = open(path, O_RDONLY | O_CLOEXEC);
    char text[32] = "";

    return fd >= 0 && read(fd, text, sizeof text - 1) > 0 ? strtoll(text, NULL, 10) : 0;
}

int64_t cc_unaccounted_bytes(const char *directory) {
    struct btrfs_ioctl_fs_info_args info = {0};
    struct statfs system;

    if (statfs(directory, &system) != 0 || system.f_type != BTRFS_SUPER_MAGIC)
        return 0;
    int fd cc_cleanup(cc_fd_close_p) = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    if (fd < 0 || ioctl(fd, BTRFS_IOC_FS_INFO, &info) != 0)
        return 0;
    return read_counter(info.fsid, "bytes_may_use") + read_counter(info.fsid, "bytes_reserved");
}
