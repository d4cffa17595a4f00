/* If the extension fails, the guest boots with its old size, prints the cause on its console and in `dmesg`, and tries
 * again at its next boot. */
#include "init/extend.h"

#include <endian.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/vfs.h>

#include "system/io.h"
#include "system/text.h"

/* EXT4_IOC_RESIZE_FS, which the kernel's headers export only from Linux 6.4 on. */
#define RESIZE_REQUEST _IOW('f', 16, uint64_t)
/* These fields are read from the superblock, because the block count of statfs leaves out ext4's own tables. */
#define BLOCK_COUNT_OFFSET 0x404
#define INCOMPATIBLE_FEATURES_OFFSET 0x460
#define NEEDS_RECOVERY 4
#define OPERATION "extend the file system to the size of its disk"

/* A mount reads the size and the group descriptors before it replays the journal. After a power cut during an
 * extension they disagree: a writable mount then fails, or continues with an outdated size. A read-only mount accepts
 * them, and replays the journal too. */
void cg_replay_journal(const char *device, const char *path) {
    int disk CG_AUTO_CLOSE = open(device, O_RDONLY | O_CLOEXEC);
    uint32_t features = 0;

    if (pread(disk, &features, sizeof features, INCOMPATIBLE_FEATURES_OFFSET) > 0 &&
        (le32toh(features) & NEEDS_RECOVERY) && mount(device, path, "ext4", MS_RDONLY, NULL) == 0)
        umount(path);
}

static bool extend(const char *device, const char *path) {
    int disk CG_AUTO_CLOSE = open(device, O_RDONLY | O_CLOEXEC);
    int top CG_AUTO_CLOSE = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    off_t bytes = lseek(disk, 0, SEEK_END);
    struct statfs status;
    uint32_t present;

    if (bytes < 0 || fstatfs(top, &status) < 0 || pread(disk, &present, sizeof present, BLOCK_COUNT_OFFSET) < 0)
        return false;
    uint64_t blocks = (uint64_t)(bytes / status.f_bsize);

    return blocks <= le32toh(present) || ioctl(top, RESIZE_REQUEST, &blocks) == 0;
}

void cg_extend_file_system(const char *device, const char *path) {
    if (extend(device, path))
        return;
    char *line CG_AUTO_FREE = cg_format("<3>cocoon-guest: " OPERATION ": %s\n", strerror(errno));

    cg_fail(OPERATION);
    cg_write_text(AT_FDCWD, "/dev/kmsg", line);
}
