#include "machine/frozen_disk.h"

#include "host/files.h"

/* Offsets from the start of the disk. The fields are little-endian, and both flags are in their first bytes. */
#define MAGIC_OFFSET 0x438
#define COMPATIBLE_FEATURES_OFFSET 0x45c
#define INCOMPATIBLE_FEATURES_OFFSET 0x460
#define HEAD_BYTES 0x464
#define MAGIC 0xef53
#define HAS_JOURNAL 4
#define NEEDS_RECOVERY 4

struct head {
    struct changes changes;
    unsigned char bytes[HEAD_BYTES];
};

/* Extents are whole pages, so the first one has the whole head. */
static void read_if_first(void *ctx, struct cc_layered_extent extent) {
    struct head *head = ctx;
    if (extent.offset == 0 && extent.delta_offset != CC_LAYERED_ZERO)
        changes_read(&head->changes, extent, 0, head->bytes, HEAD_BYTES);
}

bool disk_is_frozen(struct disk *disk) {
    struct head head = {0};
    if (disk->base >= 0) {
        head.changes = disk_changes(disk);
        changes_walk_whole(&head.changes, (struct visitor){read_if_first, &head});
    } else if (!read_all_at(disk->top, head.bytes, HEAD_BYTES, 0)) {
        return false;
    }
    return (head.bytes[MAGIC_OFFSET] | head.bytes[MAGIC_OFFSET + 1] << 8) == MAGIC &&
           (head.bytes[COMPATIBLE_FEATURES_OFFSET] & HAS_JOURNAL) &&
           !(head.bytes[INCOMPATIBLE_FEATURES_OFFSET] & NEEDS_RECOVERY);
}
