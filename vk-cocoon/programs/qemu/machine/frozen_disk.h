/* Tells from a stopped guest's disk whether its file system was frozen.
 *
 * ext4 marks its superblock as needing recovery for as long as it accepts writes. A freeze blocks all writers, writes
 * their data, empties the journal, and only then clears that mark. A thaw stores the mark again before any writer
 * continues. So a disk without the mark has every write that the guest has completed. */
#ifndef CQ_MACHINE_FROZEN_DISK_H
#define CQ_MACHINE_FROZEN_DISK_H

#include "machine/disk.h"

/* The disk must have been flushed. False for anything but an ext4 with a journal. The guest controls these bytes, and
 * can mislead only its own user with them. */
bool disk_is_frozen(struct disk *disk);

#endif
