/* How cocoon-qemu tells a guest its read-only image mounts. The kernel's command line is too short for their paths, so
 * it has only their number. Stored guests read this form, so it cannot change. */
#ifndef CG_DISKS_MOUNT_TABLE_H
#define CG_DISKS_MOUNT_TABLE_H

#define CG_MOUNTS_MAX 16
#define CG_MOUNTS_PARAMETER "cocoon.mounts="
/* The serial of a disk with one row for each mount. It is absent if there are none. */
#define CG_MOUNT_TABLE_SERIAL "cocoon-mounts"
/* Followed by the index of a row, the serial of that mount's squashfs. */
#define CG_MOUNT_SERIAL "cocoon-mount"

/* One sector. Both strings are padded with at least one NUL. */
struct cg_mount_row {
    char path[256];
    char sub_path[256]; /* "" = the image's root */
};

#endif
