/* cocoon-qemu's end of remap/protocol.h. */
#ifndef CQ_MACHINE_REMAP_H
#define CQ_MACHINE_REMAP_H

#include <stdbool.h>

#include "machine/ram_scan.h"
#include "remap/protocol.h"

#define REMAP_SOCKET "remap.sock"

/* The library as a sealed file in memory, which the caller closes. It is a part of this program, so no host has to
 * install it. -1 if the host allows no such file. */
int remap_open_library(void);
/* Sends the request to the QEMU of that directory, and waits for the response. False with errno. The connection stays
 * open until this process ends, so QEMU frees the guest's old memory only then. */
bool remap(const char *directory, struct ram ram, const char *units, int base, int lock);
/* Has QEMU's library track the guest's writes until the caller closes the returned descriptor. -1 if it cannot. */
int remap_track(const char *directory, struct ram ram, int64_t *ret_freed_address);

#endif
