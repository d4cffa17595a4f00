/* Sets that are recreated from an older copy: with a new UID, with their annotations, and without status. */
#ifndef SIM_BACKUPS_H
#define SIM_BACKUPS_H

#include "sim.h"

#define SIM_RESTORED_LIMIT "sim/restored-limit" /* annotation of a set: the shutdownTime in its backup */

/* A new reference; NULL unless all guests of the set are hibernated, which docs/reference/snapshots.md#backups
 * requires. */
json_t *sim_backup_take(struct sim_world *world, const char *set);
/* A set that still exists must be suspended. It is lost first, without its finalizer, and its guests must resume with
 * their newest memory. Those of a set that was deleted must have that of the backup, or the status reports the loss.
 * resumes: `suspend` is cleared before an operator sees the set. False: nothing was changed. */
bool sim_backup_restore(struct sim_world *world, const json_t *backup, bool resumes);
CC_YIELDS void sim_backups_run(void *arg);

#endif
