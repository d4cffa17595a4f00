/* Stories played again with a CLI that lacks `vm hibernate`. There a guest runs until it is removed, so other checks
 * decide whether its VM may be started. What it does after its save is lost, so the guests are idle. */
#include "scenarios.h"

void story_use_old_cli(struct sim_world *world) {
    for (size_t i = 0; i < world->node_count; i++)
        fake_host_set_can_hibernate(world->hosts[i], false);
    world->guests_idle = true;
}

void story_old_cli_half_done(struct sim_world *world) {
    story_use_old_cli(world);
    story_remove_half_done(world);
}

void story_old_cli_half_twice(struct sim_world *world) {
    story_use_old_cli(world);
    story_remove_half_done_twice(world);
}

void story_old_cli_taken_back(struct sim_world *world) {
    story_use_old_cli(world);
    story_taken_back(world);
}

void story_old_cli_rollback(struct sim_world *world) {
    story_use_old_cli(world);
    story_late_rollback(world);
}
