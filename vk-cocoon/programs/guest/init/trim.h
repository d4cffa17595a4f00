/* Keeps deleted files out of a snapshot. The kernel returns their blocks and memory to the host by itself, but only
 * after 5 to 30 s, and a snapshot often follows a clean-up at once. */
#ifndef CG_INIT_TRIM_H
#define CG_INIT_TRIM_H

#include "system/guest.h"

/* For process 1, whose forks inherit what it notes: how much had been deleted too long ago to need the verb. It does
 * not block, and returns when to call it again. */
int64_t cg_trim_tick(const struct cg_guest *guest);
/* trim. If 4 MiB or more were deleted lately, discards their blocks, and zeroes about as much free memory, at most
 * 1 GiB. It changes no file, so a snapshot may capture it at any point. */
cg_verb cg_trim;

#endif
