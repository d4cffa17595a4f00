/* The free space of a file system. Blocking, but it reads nothing from the disk. */
#ifndef CC_BASE_FREE_SPACE_H
#define CC_BASE_FREE_SPACE_H

#include <stdint.h>

/* Returns the bytes that statvfs still reports as free for that directory, although writes have taken them. Only btrfs
 * has any: it counts data once it is written back and accounted, which can be half a minute later. 0 if unknown. */
int64_t cc_unaccounted_bytes(const char *directory);

#endif
