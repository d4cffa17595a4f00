/* Shortens the stop of a guest that keeps running after its save: the large flat files are written beforehand, and only
 * patched during the stop. `directory` is the VM's and `files` the pending snapshot's. */
#ifndef CQ_MACHINE_DRAFTS_H
#define CQ_MACHINE_DRAFTS_H

#include <jansson.h>
#include <stdbool.h>

#include "machine/disk.h"
#include "machine/draft.h"
#include "machine/ram_changes.h"
#include "machine/tracker.h"

/* A zeroed struct has no drafts. */
struct drafts {
    struct draft memory, disk;
    struct tracker tracker;
};

/* Drafts each part that a save at this moment would write as a flat file, if they are large and the host has the space.
 * Whatever the guest does, this copies its disk once and its memory at most four times. The caller calls drafts_close.
 * CC_QEMU_CANCEL_SIGNAL during this call ends the program with an error. */
struct drafts drafts_write(const json_t *vm, struct ram_changes *ram, struct disk own_disk, const char *directory,
                           const char *files);
/* Call these once the guest is stopped and its devices are saved. They return true if the snapshot now has the exact
 * flat file, which is not yet synced. Otherwise the snapshot has no such file. */
bool drafts_patch_memory(struct drafts *drafts, struct ram_changes *ram);
bool drafts_patch_disk(struct drafts *drafts, struct disk *disk);
void drafts_close(struct drafts *drafts);

#endif
