/* The boot of a guest. */
#ifndef CG_INIT_INIT_H
#define CG_INIT_INIT_H

#include "system/guest.h"

/* Returns only if this is not the kernel's first process, in an initramfs, with cocoon's disks on the command line.
 * A boot that fails prints the cause on the console and powers off. */
void cg_init(cg_verb *built_in);

#endif
