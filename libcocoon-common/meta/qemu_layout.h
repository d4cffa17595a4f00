/* The files and output of cocoon-qemu that vk-cocoon reads. The node agent polls the files often, so it does not run
 * the program for that. Guests and snapshots of earlier releases have the same names, so none of these may change. */
#ifndef CC_META_QEMU_LAYOUT_H
#define CC_META_QEMU_LAYOUT_H

/* These files are in the directory of a VM, beside its console. A snapshot's disk is also named CC_QEMU_FLAT_DISK. */
#define CC_QEMU_FLAT_DISK "cow.raw"
#define CC_QEMU_OVERLAY "cow.qcow2" /* the disk, unless there is a flat one */
#define CC_QEMU_DISK_BASE "cow.base"
#define CC_QEMU_MEMORY_BASE "memory.base" /* exists while the guest's memory is mapped from it */
#define CC_QEMU_PAUSED "paused"           /* an empty file, from `vm pause` until `vm unpause` or a cold boot */
#define CC_QEMU_FROZEN "frozen"           /* an empty file, while `vm check` keeps QEMU frozen */

/* This file is in the directory of a snapshot. Both it and the snapshot's disk may be layered (oci/layered_file.h). */
#define CC_QEMU_SAVED_MEMORY "memory-ranges"

/* QEMU has the in-memory file that holds the guest's RAM under this descriptor. A base may be mapped over that file. */
#define CC_QEMU_MEMORY_FD 3

/* The exit status of a clone or restore whose QEMU has not loaded the devices' state. The guest has not run. */
#define CC_QEMU_EXIT_NOT_LOADED 65

/* The keys that `vm check` prints. The first is "" or one of the values below, and the second a boolean. */
#define CC_QEMU_CHECK_STOP "stopped_by"
#define CC_QEMU_CHECK_LIMITED "has_file_size_limit"
#define CC_QEMU_STOP_NO_SPACE "no-space"
#define CC_QEMU_STOP_DISK_ERROR "disk-error"
#define CC_QEMU_STOP_FROZEN "frozen"

#endif
