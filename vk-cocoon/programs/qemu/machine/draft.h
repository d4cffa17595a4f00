/* A draft is a flat file of a pending snapshot that is written while its guest still runs. An update while the guest is
 * stopped makes it exact. The draft notes where each of its pages came from, so that an update can skip the pages that
 * cannot differ. It compares all others. */
#ifndef CQ_MACHINE_DRAFT_H
#define CQ_MACHINE_DRAFT_H

#include <signal.h>
#include <stdbool.h>
#include <stdint.h>

#include "machine/changes.h"

/* A zeroed struct means that there is no draft. */
struct draft {
    const char *files, *name; /* borrowed */
    int fd;
    int64_t bytes;
    struct draft_chunk *chunks;
    int64_t read_bytes; /* the bytes that the last update read from the guest */
};

/* Creates the file, with only zeros, in a snapshot's directory. The caller calls draft_close. */
struct draft draft_create(const char *files, const char *name, int64_t bytes);
bool draft_exists(const struct draft *draft);
/* Makes the file equal to `changes`, whose base must be the same in each call. A page that was copied from an extent is
 * not read again until draft_forget names it. Does not sync.
 *
 * This and draft_sync remove the draft and return false if it cannot be written, or would not leave SPACE_FLOOR_BYTES.
 * The save then continues without it. */
bool draft_update(struct draft *draft, const struct changes *changes);
bool draft_sync(struct draft *draft);
/* While *flag is not zero, each update fails at once. NULL = none. It is meant for a signal handler. */
void draft_cancel_by(const volatile sig_atomic_t *flag);
/* Marks the pages of this range as possibly changed, so that the next update reads them from the guest again. */
void draft_forget(struct draft *draft, int64_t begin, int64_t end);
/* Closes the draft, and keeps its file. */
void draft_close(struct draft *draft);

#endif
