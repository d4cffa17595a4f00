/* Stories of late writes of CocoonSnapshots and bases, which the process that sent them may not live to see. */
#include "scenarios_late_named.h"

#include "meta/keys.h"
#include "oci/reference.h"

#define SEND_MS 60000
#define WORK_MS 3000

CC_YIELDS static void await_held_write(struct sim_world *world, const char *tag) {
    world->late_order = (struct sim_late_order){SIM_REGISTRY_LATE_PUT, "PUT", tag};
    for (int ms = 0; ms < SEND_MS && world->late_order.method; ms += ms < 1000 ? 1 : 100)
        sim_sleep(world, ms < 1000 ? 1 : 100);
    if (world->late_order.method && world->options->crash_call == 0)
        sim_violation(world, "f", "the write of %s that this story delays was never sent", tag);
}

CC_YIELDS static void begin_snapshot(struct sim_world *world, bool is_suspended) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    if (is_suspended) {
        story_suspend(world, true);
        story_settle(world);
    }
    sim_user_snapshot(world, "s", "CocoonSet", "a", 0);
    await_held_write(world, CC_TAG_SNAPSHOT_PREFIX);
}

void story_late_capture_copied(struct sim_world *world) {
    begin_snapshot(world, false);
    sim_sleep(world, WORK_MS);
    story_suspend(world, true);
    sim_sleep(world, WORK_MS);
    sim_daemon_kill(&world->operators[0], "while a capture is on its way");
    story_settle(world);
    story_delete_set(world);
}

void story_late_capture_resumed(struct sim_world *world) {
    begin_snapshot(world, false);
    sim_sleep(world, WORK_MS);
    story_suspend(world, true);
    story_await_state(world, "a-0", CC_STATE_HIBERNATED);
    sim_daemon_kill(&world->nodes[0], "while its capture is on its way");
    sim_daemon_kill(&world->operators[0], "with the node");
    story_suspend(world, false);
    story_settle(world);
    story_delete_set(world);
}

void story_late_copy_restart(struct sim_world *world) {
    begin_snapshot(world, true);
    sim_sleep(world, WORK_MS);
    sim_daemon_kill(&world->operators[0], "while its copy is on its way");
    sim_user_delete_snapshot(world, "s");
    story_delete_set(world);
}
