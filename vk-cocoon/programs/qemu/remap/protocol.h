/* The request that cocoon-qemu sends to the library that it preloads into QEMU (remap/library.c).
 *
 * A connection carries a struct remap_request with two descriptors, the base and a lock, and then one byte for each
 * unit of the RAM, an enum remap_unit. The response is an int32_t: 0, or an errno, after
 * which some units may keep their old mapping. The library closes the lock only when it has finished. */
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

#endif
