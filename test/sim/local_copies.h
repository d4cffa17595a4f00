/* Invariant (n), of the snapshot cache and the deferred read-back:
 *
 * - a manifest whose push has skipped packs is written only after its check is in the node's journal;
 * - that check does not end while the guest's tag is damaged;
 * - at rest no check is pending or announced, and no host caches a CocoonSnapshot that is gone.
 *
 * While the check is in the journal, its local copy stands in for a damaged manifest in all other invariants. */
#ifndef SIM_LOCAL_COPIES_H
#define SIM_LOCAL_COPIES_H

#include "sim.h"

#define SIM_CHECK_DELAY_MS 60000 /* shorter than the product's, so that checks meet faults */
#define SIM_CACHED_SNAPSHOTS 2
#define SIM_FOR_FORK "-fork" /* ends the name of a CocoonSnapshot that its user marks as a fork's */

struct vk_journal sim_check_journal(struct sim_daemon *daemon); /* zeroed unless the world defers checks */
/* The memory of the local copy that a pending check keeps for that manifest; 0 = none. */
uint64_t sim_stand_in(const struct sim_world *world, const char *repository, const char *digest);

void sim_local_copies_before_put(struct sim_daemon *daemon, const char *repository, const char *reference,
                                 const char *text);
/* A guest is about to be cloned. True: that snapshot is in the cache, with the memory of the guest's own tag. */
bool sim_local_copies_note_clone(struct sim_daemon *daemon, const char *vm_name, const char *snapshot);
void sim_local_copies_note_save(struct sim_daemon *daemon, const char *snapshot);
/* False: why the world is not at rest. */
bool sim_local_copies_rest(struct sim_world *world, char *buffer, size_t bytes);

/* scenarios_local_copies.c */
CC_YIELDS void story_cached_forks(struct sim_world *world);
CC_YIELDS void story_cached_import(struct sim_world *world);
CC_YIELDS void story_deferred_repair(struct sim_world *world);
CC_YIELDS void story_deferred_released(struct sim_world *world);
CC_YIELDS void story_deferred_drain(struct sim_world *world);
CC_YIELDS void story_deferred_deleted(struct sim_world *world);
CC_YIELDS void story_deferred_snapshot(struct sim_world *world);
CC_YIELDS void story_deferred_rollback(struct sim_world *world);
CC_YIELDS void story_deferred_discard(struct sim_world *world);
CC_YIELDS void story_deferred_quota(struct sim_world *world);
CC_YIELDS void story_deferred_fork(struct sim_world *world);

#endif
