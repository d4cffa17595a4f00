/* Drafts on the target of a move or drain. Hosts have them in most seeds with format v3, and in every story whose name
 * contains "-draft". */
#ifndef SIM_DRAFTS_H
#define SIM_DRAFTS_H

#include "sim.h"

/* Invariant (i): no guest starts from a draft. */
void sim_drafts_check_clone(struct sim_daemon *daemon, const char *snapshot);
/* At rest no host has a draft. */
bool sim_drafts_rest(const struct sim_world *world, char *buffer, size_t bytes);

CC_YIELDS void story_draft_move(struct sim_world *world);
CC_YIELDS void story_draft_drain(struct sim_world *world);
CC_YIELDS void story_draft_slow_target(struct sim_world *world);
CC_YIELDS void story_draft_family(struct sim_world *world);
CC_YIELDS void story_draft_sub_agent_first(struct sim_world *world);
CC_YIELDS void story_draft_wrong_guess(struct sim_world *world);
CC_YIELDS void story_draft_damaged(struct sim_world *world);
CC_YIELDS void story_draft_restart(struct sim_world *world);
CC_YIELDS void story_draft_cut_short(struct sim_world *world);
CC_YIELDS void story_draft_cancelled(struct sim_world *world);
CC_YIELDS void story_draft_set_deleted(struct sim_world *world);
CC_YIELDS void story_draft_key_deleted(struct sim_world *world);
CC_YIELDS void story_draft_unschedulable(struct sim_world *world);
CC_YIELDS void story_draft_no_space(struct sim_world *world);
CC_YIELDS void story_draft_paused(struct sim_world *world);

#endif
