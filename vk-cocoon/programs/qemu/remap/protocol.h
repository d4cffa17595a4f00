/* The request that cocoon-qemu sends to the library that it preloads into QEMU (remap/library.c).
 *
 * A connection carries a struct remap_request with two descriptors, the base and a lock, and then one byte for each
 * unit of the RAM: 1 maps the base there, and 0 anonymous memory. The response is an int32_t: 0, or an errno, after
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

struct remap_request {
    uint64_t address, bytes;
};

#endif
