/* Directories on the writable disk itself, outside the root's overlay, which cannot hold another overlay's changes:
 * the image's VOLUMEs, and the storage of container engines, which may be installed later. */
#ifndef CG_INIT_VOLUMES_H
#define CG_INIT_VOLUMES_H

#include "system/guest.h"

/* Runs in the image's root, with the kernel's file systems mounted. A volume starts as a copy of its directory, and
 * later boots mount it again. A failure is printed, and leaves that directory in the overlay. So does a VOLUME with
 * more than 1 GiB of files. */
void cg_volumes_mount(const struct cg_guest *guest);

#endif
