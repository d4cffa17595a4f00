/* Stories of pods and sets that are created or deleted at an unexpected time. */
#include "backups.h"
#include "base/json.h"
#include "meta/keys.h"
#include "oci/reference.h"
#include "scenarios.h"

#define WORK_MS 20000
#define CLOCK_STEP_S 900

CC_YIELDS static void suspend(struct sim_world *world, bool on) {
    story_suspend(world, on);
    story_settle(world);
}

void story_latest_of_earlier_set(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "always"});
    story_delete_set(world);
    world->clock.wall_offset_ns -= CLOCK_STEP_S * CC_NS_PER_S;
    sim_user_create_set(world, "a", &(struct sim_set_spec){.image = STORY_IMAGE, .policy = "always"});
    story_settle(world);
    suspend(world, true);
    story_delete_set(world);
}

void story_late_recovery(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "always"});
    suspend(world, true);
    json_t *backup cc_cleanup(cc_json_decref_p) = sim_backup_take(world, "a");

    suspend(world, false);
    story_delete_set(world);
    world->late_order = (struct sim_late_order){SIM_REGISTRY_LATE_PUT, "PUT", CC_TAG_HIBERNATE};
    sim_backup_restore(world, backup, true);
    sim_sleep(world, WORK_MS);
    suspend(world, true);
    sim_late_write_deliver(world, sim_ledger_of_pod(world, "a-0"));
    story_delete_set(world);
}
