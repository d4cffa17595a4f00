/* The one rule for space on a host: nothing that Cocoon begins may leave the host unable to save all its running guests
 * at a shutdown. vk-cocoon derives each admission from it (provider/host/space_rule.h), and cocoon-qemu applies it to
 * the files that it can do without. Sizes are in bytes, and `size` is that of the file system.
 *
 * Below the reserve, a guest is paused when its disk grows by another 64 MiB, or by a sixteenth of what is free.
 * Below 64 MiB, vk-cocoon pauses all guests that grew, and frees 256 MiB by deleting its file `qemu/ballast`. Near
 * the reserve, free space is polled every 50 ms. A very fast writer can still empty the disk for a moment, and take
 * the space that a shutdown needs. On btrfs, `df` shows new data up to half a minute late, while vk-cocoon counts it
 * at once. Guests' disks are written in place, and so have no checksums. */
#ifndef CC_META_SPACE_RESERVE_H
#define CC_META_SPACE_RESERVE_H

#include <stdint.h>
#include <sys/param.h>

/* Returns the space that is kept for a shutdown. A shutdown writes only memory, but a guest can fill all of its memory
 * at any time. At most half of the file system is kept, so that a host with more memory than disk can still be used. */
static inline int64_t cc_space_for_shutdown(int64_t size, int64_t memory_of_guests) {
    return MAX(0, MIN(memory_of_guests, size / 2));
}

/* Returns the space that is kept for the host's servers, in addition to that for a shutdown. */
static inline int64_t cc_space_for_servers(int64_t size) {
    return MIN(INT64_C(1) << 30, size / 4);
}

/* Returns the size of the ballast, a file that vk-cocoon deletes when the disk is full. It creates the file once twice
 * that size is free beyond the reserve. */
static inline int64_t cc_space_ballast(int64_t size) {
    return cc_space_for_servers(size) / 4;
}

/* The reserve is the space for the servers plus that for a shutdown. A host with less free space is short of space. */
static inline int64_t cc_space_reserve(int64_t size, int64_t memory_of_guests) {
    return cc_space_for_servers(size) + cc_space_for_shutdown(size, memory_of_guests);
}

#endif
