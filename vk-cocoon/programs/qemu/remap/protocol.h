/* The requests that cocoon-qemu sends to the library that it preloads into QEMU (remap/library.c).
 *
 * A connection carries a struct remap_request with two descriptors, the base and a lock, and then one byte for each
 * unit of the RAM, an enum remap_unit. The response is an int32_t: 0, or an errno, after
 * which some units may keep their old mapping. The library closes the lock only when it has finished. It frees the
 * file that was the RAM only when the connection ends, so that the guest need not wait for that.
 *
 * A struct remap_request without descriptors asks the library to have the kernel track writes to that range. The
 * response is a struct remap_tracking with a userfaultfd, and tracking lasts while that is open. After a failure, and
 * from the library of 0.6.0, the response is only an errno. */
#ifndef CQ_REMAP_PROTOCOL_H
#define CQ_REMAP_PROTOCOL_H

#include <stdint.h>

#include "meta/qemu_layout.h"

/* QEMU's descriptors: the file that is its RAM at first, and the listening socket. */
#define REMAP_MEMORY_FD CC_QEMU_MEMORY_FD
#define REMAP_LISTENER_FD 12

#define REMAP_UNIT_BYTES (2 << 20)
/* Each unit can become a mapping of its own, and by default a process may have 65530 of those. */
#define REMAP_UNITS_MAX 32768

enum remap_unit {
    REMAP_ANONYMOUS, /* with a huge page from its first write */
    REMAP_BASE,
    REMAP_SPARSE, /* anonymous, with small pages. The library of 0.6.0 would map the base, so a rebase never sends it */
};

struct remap_request {
    uint64_t address, bytes;
};

struct remap_tracking {
    /* The address, in QEMU, of an array with a byte for each unit, which is set when QEMU frees part of that unit. */
    uint64_t freed_address;
};

#endif
