/* `vm compact`: frees the parts of a running guest's bases that it has overwritten or deleted, and prints how much of
 * them it still uses. The guest is not stopped, and no free space is needed.
 *
 * This is the only write to a base. It is made only to one that no other guest, snapshot or process can read, and only
 * where the guest will never read it again, so a killed call leaves nothing to recover. */
#ifndef CQ_MACHINE_COMPACT_H
#define CQ_MACHINE_COMPACT_H

#include "cli/arguments.h"

verb_fn vm_compact;

#endif
