/* Whether a QEMU has allocated far more in files than its guest can have, which only a faulty or compromised one does.
 * vk-cocoon polls this, and cocoon-qemu acts on it. The calls block, but read only /proc and the status of files.
 *
 * The guest's size is its storage and memory. A QEMU that holds more than twice that size, plus 256 MiB, is frozen
 * with `SIGSTOP`, and keeps the guest's memory. Above three times that size, plus 256 MiB, or with more than 4,096
 * descriptors, it is not thawed for any save. This does not count a file that a compromised QEMU hides, for example
 * by keeping only a mapping of it. `vm check` and `vm hibernate` also thaw a QEMU that a user has stopped. */
#ifndef CC_META_QEMU_EXCESS_H
#define CC_META_QEMU_EXCESS_H

#include <stdbool.h>
#include <stdint.h>

/* This slack is added to each limit of enum cc_qemu_excess. */
#define CC_QEMU_SLACK_BYTES (INT64_C(256) << 20)
/* A QEMU with 255 vCPUs has about 600 descriptors. One that exceeds this limit counts as CC_QEMU_EXCESS_EXTREME. */
#define CC_QEMU_DESCRIPTORS_MAX 4096

/* Files on the disk's file system are compared with the guest's storage, and all others with its memory. The factor
 * leaves space for an overlay's tables, and for file systems such as XFS that allocate ahead of a growing file. */
enum cc_qemu_excess {
    CC_QEMU_EXCESS_NONE,
    CC_QEMU_EXCESS_LARGE,   /* more than twice that size */
    CC_QEMU_EXCESS_EXTREME, /* more than three times */
};

struct cc_qemu_guest {
    int64_t pid;
    const char *directory;
    int64_t memory_bytes, storage_bytes;
};

/* Counts the guest's disk, each file that the process has open for writing, and each deleted file that it has open and
 * that is not the caller's. NONE if a size is 0 or the disk is missing; what cannot be read is not counted. */
enum cc_qemu_excess cc_qemu_excess_of(struct cc_qemu_guest guest);
/* Whether the process has a limit on the length of its files. False when unknown. It needs no privilege. */
bool cc_qemu_is_limited(int64_t pid);

#endif
