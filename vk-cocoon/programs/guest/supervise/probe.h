/* An exec readiness probe, with its time limit in the guest. */
#ifndef CG_SUPERVISE_PROBE_H
#define CG_SUPERVISE_PROBE_H

#include "system/guest.h"

/* probe SECONDS WORD... exits with the command's code, or with 137 at the limit or while an earlier probe still runs.
 * The output is discarded, and the command's process group is killed afterwards. */
cg_verb cg_probe;

#endif
