/* Forks from a local capture: their users, their stories, and their part of invariant (j).
 *
 * - A capture has no less than its source had when the snapshot was created, and its upload has the same memory.
 * - It stays on its host until its snapshot is ready or gone, unless that host is lost.
 * - Until a fork has started, its guest comes up with exactly that memory, or with what it has made of it. */
#ifndef SIM_FORKS_H
#define SIM_FORKS_H

#include "local_copies.h"
#include "sim.h"

#define SIM_LOCAL_FORK "-local" SIM_FOR_FORK /* ends the name of a CocoonSnapshot with spec.allowLocalCapture */

struct vk_journal sim_capture_journal(struct sim_daemon *daemon);
void sim_forks_observe(struct sim_world *world);
/* memory: 0 = it booted, or was cloned from its image. */
void sim_forks_note_birth(struct sim_world *world, struct sim_vm *vm, uint64_t memory, bool is_adopted);
/* With its host, or by a story. */
void sim_forks_lose_captures(struct sim_world *world, size_t node);
bool sim_forks_rest(struct sim_world *world, char *buffer, size_t bytes);

/* fork_users.c */
CC_YIELDS void sim_fork_users_run(void *arg);
/* The snapshot is finished, has a local capture, or is gone. */
bool sim_fork_can_begin(const struct sim_world *world, const char *snapshot);
const char *sim_fork_phase(const struct sim_world *world, const char *set); /* of status.fromSnapshot; "" = none */

/* scenarios_forks.c */
CC_YIELDS void story_fork_locally(struct sim_world *world);
CC_YIELDS void story_fork_spills(struct sim_world *world);
CC_YIELDS void story_fork_suspended(struct sim_world *world);
CC_YIELDS void story_fork_refused(struct sim_world *world);
CC_YIELDS void story_fork_drained(struct sim_world *world);
CC_YIELDS void story_fork_abandoned(struct sim_world *world);
CC_YIELDS void story_fork_capture_lost(struct sim_world *world);
CC_YIELDS void story_fork_host_lost(struct sim_world *world);

#endif
