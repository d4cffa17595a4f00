/* Removes what deleted files have left on the writable disk. A discard is not enough for that: it is only a hint, and
 * a host ignores one that covers a part of a cluster. */
#ifndef CG_INIT_ERASE_H
#define CG_INIT_ERASE_H

#include "system/guest.h"

/* Zeroes the journal, the free blocks, and those that files have preallocated but not written. No other process may be
 * running. A failure sets errno. */
bool cg_erase_deleted(const struct cg_guest *guest);
/* For an ext4 file system that is frozen or not mounted. ENOTSUP if its layout is not that of a guest's disk. */
bool cg_erase_free_blocks(int device);

#endif
