/* Prepares the disk for a reboot, which keeps nothing of the guest's memory.
 *
 * Programs run until the guest is saved, so a sync alone would lose what they write meanwhile. That includes SQLite's
 * last commit, which is an unlink that it does not sync. The file system is therefore frozen: later writes wait. */
#ifndef CG_SYSTEM_SYNC_H
#define CG_SYSTEM_SYNC_H

#include "system/guest.h"

#define CG_FROZEN_MS 30000 /* nodes rely on at least this: VK_FREEZE_MS */

/* Syncs and freezes the file system, and fails if the freeze or a write to the disk has failed. The freeze lasts until
 * cg_thaw, and at most for CG_FROZEN_MS. */
cg_verb cg_sync;
/* Ends the freeze in a guest that was resumed instead of rebooted. The waiting writes continue a moment later. */
void cg_thaw(const struct cg_guest *guest);

#endif
