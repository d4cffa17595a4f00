/* The mounts of a build's step. */
#ifndef CG_PROCESS_MOUNTED_H
#define CG_PROCESS_MOUNTED_H

#include "system/guest.h"

/* The verb `run-mounted [SOURCE TARGET ro|rw]... -- USER WORD...`: as `run`, in a mount namespace of its own.
 * An empty SOURCE is a tmpfs. Missing targets are created, and stay. Returns only after a failure. */
cg_verb cg_run_mounted;

#endif
