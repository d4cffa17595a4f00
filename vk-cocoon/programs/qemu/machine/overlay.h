/* The files of a disk that is a qcow2 overlay on a base, and how they are replaced. `directory` is the VM's.
 *
 * While DISK_FILE exists, it is the disk, since an older release may have put it there. Without it, such a release
 * refuses to boot or save the guest. Both files of an overlay are first linked under proposed names. Renaming the
 * overlay is the commit: before it, a recovery drops both, and after it, a recovery renames the base too. */
#ifndef CQ_MACHINE_OVERLAY_H
#define CQ_MACHINE_OVERLAY_H

#include <stdbool.h>
#include <stdint.h>

#include "machine/disk.h"
#include "meta/qemu_layout.h"

#define OVERLAY_FILE CC_QEMU_OVERLAY
#define OVERLAY_BASE CC_QEMU_DISK_BASE
#define OVERLAY_PROPOSED OVERLAY_FILE ".new"

/* An overlay without changes, as a draft (disk_draft). */
int overlay_new(const char *directory, int64_t disk_bytes);
/* Syncs and links both files in a settled directory. False with errno, and nothing left, if one cannot be linked. */
bool overlay_propose(const char *directory, struct disk disk);
/* The commit. overlay_settle must follow. */
void overlay_accept(const char *directory);
/* Completes or undoes a replacement, durably. Then removes DISK_FILE if the overlay is the disk, and otherwise the
 * overlay. */
void overlay_settle(const char *directory, bool is_overlay);

#endif
