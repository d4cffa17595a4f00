/* The stories of scenarios_late_named.c. */
#ifndef SIM_SCENARIOS_LATE_NAMED_H
#define SIM_SCENARIOS_LATE_NAMED_H

#include "scenarios.h"

CC_YIELDS void story_late_capture_copied(struct sim_world *world);
CC_YIELDS void story_late_capture_resumed(struct sim_world *world);
CC_YIELDS void story_late_copy_restart(struct sim_world *world);
CC_YIELDS void story_late_own_base(struct sim_world *world);
CC_YIELDS void story_late_fork_base(struct sim_world *world);
CC_YIELDS void story_late_template_base(struct sim_world *world);
CC_YIELDS void story_late_checkpoint(struct sim_world *world);
CC_YIELDS void story_late_checkpoint_number(struct sim_world *world);
CC_YIELDS void story_stale_tag_removed(struct sim_world *world);
CC_YIELDS void story_stale_tag_deleted(struct sim_world *world);
CC_YIELDS void story_late_pin(struct sim_world *world);
CC_YIELDS void story_late_pin_restart(struct sim_world *world);
CC_YIELDS void story_late_base_host_lost(struct sim_world *world);
CC_YIELDS void story_late_base_forgotten(struct sim_world *world);

#endif
