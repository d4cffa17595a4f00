/* Snapshots. A record is `pending` until its files are durable. Every process that reads or writes the files holds a
 * shared lock on their directory until it exits. */
#ifndef CQ_CLI_SNAPSHOT_H
#define CQ_CLI_SNAPSHOT_H

#include <jansson.h>
#include <stdbool.h>

#include "cli/arguments.h"
#include "host/files.h"

verb_fn snapshot_save, snapshot_inspect, snapshot_list, snapshot_export, snapshot_import;

void snapshot_dir(char path[PATH_BYTES], const json_t *snapshot);
/* Takes the lock as lock_file() does, and releases any earlier one. True also when there is no directory. */
bool snapshot_lock(const json_t *snapshot, int operation);
void snapshot_unlock(void);
/* A new reference to a complete snapshot, locked for reading; dies with verb before its message when there is none. */
json_t *snapshot_open(const char *verb, const char *reference);
/* Stores a durable snapshot of a locked VM. A taken name fails before the pause; a later failure resumes the guest. */
void snapshot_capture(json_t *vm, const char *name, const char *description, bool stays_paused);
/* Copies the settings that a clone takes from its snapshot, except those that it has already. */
void settings_inherit(json_t *to, const json_t *from);

#endif
