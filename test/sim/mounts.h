/* Guests with read-only image mounts, the authors of their data, and invariant (v): a guest always sees the data that
 * it started with. Only a reboot for an edit changes its mounts, and then only the data of the references that are new.
 */
#ifndef SIM_MOUNTS_H
#define SIM_MOUNTS_H

#include "meta/mounts.h"
#include "reboots.h"

#define SIM_MOUNTS_IMAGES SIM_BOOTS_DISKS "," CC_TRAIT_MOUNTS /* the platform of hosts that attach mounts */
#define SIM_DATA "r/data"                                     /* has the tags latest and 2 */

/* Makes all hosts attach mounts, publishes the data, and turns the invariant on. Nodes must prepare images. */
void sim_mounts_begin(struct sim_world *world);
void sim_mounts_free(struct sim_world *world);
/* Moves both tags to new data. */
void sim_mounts_publish(struct sim_world *world);
/* Removes the data images from the registry, and returns a backup of their blobs. is_total: only those that no VM
 * uses, and from the hosts too. */
struct cc_strlist sim_mounts_lose_data(struct sim_world *world, bool is_total, struct cc_arena *arena);
void sim_mounts_restore_data(struct sim_world *world, const struct cc_strlist *backup);
/* In some runs with plain images, it begins, and then moves tags, edits mounts and loses data images for a while, as
 * long as faults are on. */
CC_YIELDS void sim_mounts_run(void *world);
/* Returns the field of a new set's agent, single-quoted and with a comma before it; "" = it has no mounts. */
const char *sim_mounts_of_new_set(struct sim_world *world);
/* mounts: a single-quoted list, or "null". */
bool sim_user_edit_mounts(struct sim_world *world, const char *set, const char *mounts);

/* Call it whenever a guest may have worked, before it can be saved. */
void sim_mounts_observe(struct sim_world *world);
/* Call it after a `vm run` or `vm clone` of that name, whatever its result. */
void sim_mounts_check_launch(struct sim_daemon *node, const char *vm_name);
void sim_mounts_check_manifest(struct sim_daemon *node, const char *vm_name, const char *tag, const char *text);

/* scenarios_mounts.c, for the self-test. */
CC_YIELDS void story_mounts_swapped(struct sim_world *world);

#endif
