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
    GROUP_INODES = 0x28,
    MAGIC = 0x38,
    INODE_BYTES = 0x58,
    COMPATIBLE_FEATURES = 0x5C,
    INCOMPATIBLE_FEATURES = 0x60,
    READ_ONLY_FEATURES = 0x64,
    DESCRIPTOR_BYTES = 0xFE,
    FIRST_META_GROUP = 0x104,
    BLOCKS_HIGH = 0x150,
};
enum { SPARSE_SUPER2 = 0x200 };
enum { META_BG = 0x10, IS_64BIT = 0x80 };
enum { SPARSE_SUPER = 0x1, BIGALLOC = 0x200 };
enum { BLOCK_BITMAP = 0x0, INODE_BITMAP = 0x4, INODE_TABLE = 0x8, GROUP_FLAGS = 0x12, HIGH_HALF = 0x20 };
enum { NO_INODE_USED = 0x1, NO_BLOCK_USED = 0x2 };
enum { SHORT_DESCRIPTOR_BYTES = 32, LONG_DESCRIPTOR_BYTES = 64 };
enum { INODE_BYTES_MIN = 128, INODE_FLAGS = 0x20, ROOT_NODE = 0x28, ROOT_NODE_BYTES = 60 };
/* A node of a file's extent tree has a header and entries, all of one size. */
enum { ENTRY_BYTES = 12, NODE_MAGIC = 0xF30A, NODE_ENTRIES = 0x2, NODE_DEPTH = 0x6, DEPTH_MAX = 5 };
enum { CHILD = 0x4, EXTENT_LENGTH = 0x4, EXTENT_START_HIGH = 0x6, EXTENT_START_LOW = 0x8, UNWRITTEN_ABOVE = 32768 };

struct layout {
    uint64_t blocks, first_block, block_bytes, group_blocks, descriptor_bytes, group_inodes, inode_bytes;
    uint64_t table_blocks; /* the blocks of descriptors that follow the superblock */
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
    uint64_t read_only = number_at(super, READ_ONLY_FEATURES, 4);
    bool is_long = features & IS_64BIT;

    *ret = (struct layout){
        .blocks = number_at(super, BLOCKS_LOW, 4) | (is_long ? number_at(super, BLOCKS_HIGH, 4) << 32 : 0),
        .first_block = number_at(super, FIRST_BLOCK, 4),
        .block_bytes = UINT64_C(1024) << MIN(log, BLOCK_BYTES_LOG_MAX),
        .group_blocks = number_at(super, GROUP_BLOCKS, 4),
        .descriptor_bytes = is_long ? number_at(super, DESCRIPTOR_BYTES, 2) : SHORT_DESCRIPTOR_BYTES,
        .group_inodes = number_at(super, GROUP_INODES, 4),
        .inode_bytes = number_at(super, INODE_BYTES, 2),
        .table_blocks = features & META_BG ? MAX(number_at(super, FIRST_META_GROUP, 4), 1) : UINT64_MAX};
    errno = ENOTSUP;
    return number_at(super, MAGIC, 2) == EXT4_SUPER_MAGIC && log <= BLOCK_BYTES_LOG_MAX &&
           (read_only & (SPARSE_SUPER | BIGALLOC)) == SPARSE_SUPER &&
           !(number_at(super, COMPATIBLE_FEATURES, 4) & SPARSE_SUPER2) && ret->group_blocks > 0 &&
           MAX(ret->group_blocks, ret->group_inodes) <= 8 * ret->block_bytes && ret->inode_bytes >= INODE_BYTES_MIN &&
           ret->block_bytes % ret->inode_bytes == 0 &&
           ret->descriptor_bytes == (is_long ? LONG_DESCRIPTOR_BYTES : SHORT_DESCRIPTOR_BYTES);
}

/* Both ways guarantee zeros. Only the first frees the host's space, and not every hypervisor's disks have it. */
static bool zero_blocks(int device, const struct layout *layout, uint64_t first, uint64_t count) {
    off_t offset = (off_t)(first * layout->block_bytes), bytes = (off_t)(count * layout->block_bytes);

    return fallocate(device, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, offset, bytes) == 0 ||
           fallocate(device, FALLOC_FL_ZERO_RANGE | FALLOC_FL_KEEP_SIZE, offset, bytes) == 0;
}

static bool read_block(int device, const struct layout *layout, uint64_t block, uint8_t ret[static BLOCK_BYTES_MAX]) {
    return read_at(device, ret, layout->block_bytes, block * layout->block_bytes);
}

/* A file system that has grown has further blocks of descriptors, each at the start of the first group that it
 * describes. That group's number is even, so it has no copy of the superblock. */
static uint64_t descriptor_offset(const struct layout *layout, uint64_t group) {
    uint64_t per_block = layout->block_bytes / layout->descriptor_bytes, index = group / per_block;
    uint64_t block = index < layout->table_blocks ? 1 + index : index * per_block * layout->group_blocks;

    return ((layout->first_block + block) * layout->block_bytes) + (group % per_block * layout->descriptor_bytes);
}

static uint64_t block_in(const uint8_t *descriptor, size_t field) {
    return number_at(descriptor, field, 4) | number_at(descriptor, HIGH_HALF + field, 4) << 32;
}

static bool erase_free(int device, const struct layout *layout, const uint8_t *descriptor, uint64_t first) {
    uint8_t used[BLOCK_BYTES_MAX];
    uint64_t count = MIN(layout->group_blocks, layout->blocks - first);

    if (!read_block(device, layout, block_in(descriptor, BLOCK_BITMAP), used))
        return false;
    for (uint64_t start = 0, end = 0; start < count; start = end + 1) {
        for (end = start; end < count && isclr(used, end);)
            end++;
        if (end > start && !zero_blocks(device, layout, first + start, end - start))
            return false;
    }
    return true;
}

/* The blocks of an unwritten extent, as from fallocate, read as zeros in their file, but keep their earlier content on
 * the disk. */
static bool erase_unwritten(int device, const struct layout *layout, const uint8_t *node, uint64_t bytes,
                            uint64_t parent_depth) {
    uint64_t entries = number_at(node, NODE_ENTRIES, 2), depth = number_at(node, NODE_DEPTH, 2);
    uint8_t child[BLOCK_BYTES_MAX];

    errno = EUCLEAN;
    if (number_at(node, 0, 2) != NODE_MAGIC || entries >= bytes / ENTRY_BYTES || depth >= parent_depth)
        return false;
    for (const uint8_t *entry = node + ENTRY_BYTES; entries-- > 0; entry += ENTRY_BYTES) {
        uint64_t length = number_at(entry, EXTENT_LENGTH, 2);
        uint64_t start = number_at(entry, EXTENT_START_LOW, 4) | number_at(entry, EXTENT_START_HIGH, 2) << 32;
        bool is_erased =
            depth > 0 ? read_block(device, layout, number_at(entry, CHILD, 6), child) &&
                            erase_unwritten(device, layout, child, layout->block_bytes, depth)
                      : length <= UNWRITTEN_ABOVE || zero_blocks(device, layout, start, length - UNWRITTEN_ABOVE);

        if (!is_erased)
            return false;
    }
    return true;
}

static bool erase_preallocated(int device, const struct layout *layout, const uint8_t *descriptor) {
    uint8_t used[BLOCK_BYTES_MAX], inodes[BLOCK_BYTES_MAX];
    uint64_t per_block = layout->block_bytes / layout->inode_bytes, loaded = UINT64_MAX;

    if (!read_block(device, layout, block_in(descriptor, INODE_BITMAP), used))
        return false;
    for (uint64_t i = 0; i < layout->group_inodes; i++) {
        const uint8_t *inode = inodes + (i % per_block * layout->inode_bytes);
        uint64_t block = block_in(descriptor, INODE_TABLE) + (i / per_block);

        if (isclr(used, i))
            continue;
        if (block != loaded && !read_block(device, layout, block, inodes))
            return false;
        loaded = block;
        if ((number_at(inode, INODE_FLAGS, 4) & FS_EXTENT_FL) &&
            !erase_unwritten(device, layout, inode + ROOT_NODE, ROOT_NODE_BYTES, DEPTH_MAX + 1))
            return false;
    }
    return true;
}

static bool erase_group(int device, const struct layout *layout, uint64_t group) {
    uint8_t descriptor[LONG_DESCRIPTOR_BYTES] = {};

    if (!read_at(device, descriptor, layout->descriptor_bytes, descriptor_offset(layout, group)))
        return false;
    uint64_t flags = number_at(descriptor, GROUP_FLAGS, 2),
             first = layout->first_block + (group * layout->group_blocks);

    return ((flags & NO_BLOCK_USED) || erase_free(device, layout, descriptor, first)) &&
           ((flags & NO_INODE_USED) || erase_preallocated(device, layout, descriptor));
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
