/* Stories of a node's own requests that fail and take effect all the same. */
#ifndef SIM_SCENARIOS_NODE_WRITES_H
#define SIM_SCENARIOS_NODE_WRITES_H

#include "sim.h"

CC_YIELDS void story_late_write_unpinned(struct sim_world *world);
CC_YIELDS void story_late_latest_restart(struct sim_world *world);
CC_YIELDS void story_forced_latest(struct sim_world *world);
CC_YIELDS void story_forced_latest_hibernated(struct sim_world *world);
CC_YIELDS void story_edit_of_failed_boot(struct sim_world *world);
CC_YIELDS void story_late_create_latest(struct sim_world *world);

/* :latest or a tag previous-* has that memory, or later work of the same guest. */
void story_expect_kept(struct sim_world *world, const char *vm_name, uint64_t memory);

#endif
