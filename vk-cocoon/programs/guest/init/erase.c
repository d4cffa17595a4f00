#include "init/erase.h"

#include <endian.h>
#include <errno.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "system/io.h"

/* EXT4_IOC_CHECKPOINT and its flag, which the kernel's headers export only from Linux 6.4 on. */
#define CHECKPOINT_REQUEST _IOW('f', 43, uint32_t)
#define CHECKPOINT_ZEROES 2
#define DEVICE_NAME "erased-disk"

/* The bitmaps are read from the disk, because the kernel's own map of free space leaves out the blocks that it has
 * reserved for future files. The numbers are those of Documentation/filesystems/ext4 in Linux. */
enum { SUPERBLOCK_OFFSET = 1024, SUPERBLOCK_BYTES = 1024, BLOCK_BYTES_LOG_MAX = 2, BLOCK_BYTES_MAX = 4096 };
enum {
    BLOCKS_LOW = 0x4,
    FIRST_BLOCK = 0x14,
    BLOCK_BYTES_LOG = 0x18,
    GROUP_BLOCKS = 0x20,
    MAGIC = 0x38,
    INCOMPATIBLE_FEATURES = 0x60,
    READ_ONLY_FEATURES = 0x64,
    DESCRIPTOR_BYTES = 0xFE,
    BLOCKS_HIGH = 0x150,
};
enum { META_BG = 0x10, IS_64BIT = 0x80, BIGALLOC = 0x200 };
enum { BITMAP_LOW = 0x0, GROUP_FLAGS = 0x12, BITMAP_HIGH = 0x20, NEVER_USED = 0x2 };
enum { SHORT_DESCRIPTOR_BYTES = 32, LONG_DESCRIPTOR_BYTES = 64 };

struct layout {
    uint64_t blocks, first_block, block_bytes, group_blocks, descriptor_bytes;
};

static uint64_t number_at(const uint8_t *data, size_t offset, size_t bytes) {
    uint64_t value = 0;

    memcpy(&value, data + offset, bytes);
    return le64toh(value);
}

static bool read_at(int device, void *data, uint64_t bytes, uint64_t offset) {
    errno = ENODATA;
    return pread(device, data, bytes, (off_t)offset) == (ssize_t)bytes;
}

static bool read_layout(int device, struct layout *ret) {
    uint8_t super[SUPERBLOCK_BYTES];

    if (!read_at(device, super, sizeof super, SUPERBLOCK_OFFSET))
        return false;
    uint64_t features = number_at(super, INCOMPATIBLE_FEATURES, 4), log = number_at(super, BLOCK_BYTES_LOG, 4);
    bool is_long = features & IS_64BIT;

    *ret = (struct layout){
        .blocks = number_at(super, BLOCKS_LOW, 4) | (is_long ? number_at(super, BLOCKS_HIGH, 4) << 32 : 0),
        .first_block = number_at(super, FIRST_BLOCK, 4),
        .block_bytes = UINT64_C(1024) << MIN(log, BLOCK_BYTES_LOG_MAX),
        .group_blocks = number_at(super, GROUP_BLOCKS, 4),
        .descriptor_bytes = is_long ? number_at(super, DESCRIPTOR_BYTES, 2) : SHORT_DESCRIPTOR_BYTES};
    errno = ENOTSUP;
    return number_at(super, MAGIC, 2) == EXT4_SUPER_MAGIC && log <= BLOCK_BYTES_LOG_MAX && !(features & META_BG) &&
           !(number_at(super, READ_ONLY_FEATURES, 4) & BIGALLOC) && ret->group_blocks == 8 * ret->block_bytes &&
           ret->descriptor_bytes == (is_long ? LONG_DESCRIPTOR_BYTES : SHORT_DESCRIPTOR_BYTES);
}

/* Both ways guarantee zeros. Only the first frees the host's space, and not every hypervisor's disks have it. */
static bool zero_blocks(int device, const struct layout *layout, uint64_t first, uint64_t count) {
    off_t offset = (off_t)(first * layout->block_bytes), bytes = (off_t)(count * layout->block_bytes);

    return fallocate(device, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, offset, bytes) == 0 ||
           fallocate(device, FALLOC_FL_ZERO_RANGE | FALLOC_FL_KEEP_SIZE, offset, bytes) == 0;
}

static bool erase_group(int device, const struct layout *layout, uint64_t group) {
    uint8_t descriptor[LONG_DESCRIPTOR_BYTES] = {}, used[BLOCK_BYTES_MAX];
    uint64_t table = (layout->first_block + 1) * layout->block_bytes;
    uint64_t first = layout->first_block + (group * layout->group_blocks);
    uint64_t count = MIN(layout->group_blocks, layout->blocks - first);

    if (!read_at(device, descriptor, layout->descriptor_bytes, table + (group * layout->descriptor_bytes)))
        return false;
    if (number_at(descriptor, GROUP_FLAGS, 2) & NEVER_USED)
        return true;
    uint64_t bitmap = number_at(descriptor, BITMAP_LOW, 4) | number_at(descriptor, BITMAP_HIGH, 4) << 32;

    if (!read_at(device, used, layout->block_bytes, bitmap * layout->block_bytes))
        return false;
    for (uint64_t start = 0, end = 0; start < count; start = end + 1) {
        for (end = start; end < count && isclr(used, end);)
            end++;
        if (end > start && !zero_blocks(device, layout, first + start, end - start))
            return false;
    }
    return true;
}

bool cg_erase_free_blocks(int device) {
    struct layout layout;

    if (!read_layout(device, &layout))
        return false;
    for (uint64_t group = 0; layout.first_block + (group * layout.group_blocks) < layout.blocks; group++) {
        if (!erase_group(device, &layout, group))
            return false;
    }
    return fsync(device) == 0;
}

/* Commands may have changed /dev, but cannot reach the initramfs. */
static int open_device(const struct cg_guest *guest) {
    struct stat disk;

    if (fstat(guest->disk, &disk) < 0 || mknodat(guest->initramfs, DEVICE_NAME, S_IFBLK | 0600, disk.st_dev) < 0)
        return -1;
    return openat(guest->initramfs, DEVICE_NAME, O_RDWR | O_CLOEXEC);
}

/* The journal has the names of deleted files, and the targets of deleted links. */
bool cg_erase_deleted(const struct cg_guest *guest) {
    int device CG_AUTO_CLOSE = open_device(guest);

    if (device < 0 || ioctl(guest->disk, CHECKPOINT_REQUEST, &(uint32_t){CHECKPOINT_ZEROES}) < 0 ||
        ioctl(guest->disk, FIFREEZE, 0) < 0)
        return false;
    bool is_erased = cg_erase_free_blocks(device);
    int error = errno;

    if (ioctl(guest->disk, FITHAW, 0) < 0)
        return false;
    errno = error;
    return is_erased;
}
