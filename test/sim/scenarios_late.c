/* Stories of requests that take effect after their timeout. */
#include "late_requests.h"
#include "meta/keys.h"
#include "oci/reference.h"
#include "scenarios.h"

#define WORK_MS 20000
#define SLOW_WRITE_MS 8000
#define RESTART_MS 8000

CC_YIELDS static void resume_and_end(struct sim_world *world) {
    story_settle(world);
    if (world->late_order.method && world->options->crash_call == 0)
        sim_violation(world, "f", "the request that this story delays was never sent");
    story_suspend(world, false);
    story_settle(world);
    story_delete_set(world);
}

/* That request of a resume arrives when the guest has worked and is hibernated again. */
CC_YIELDS static void delay_at_resume(struct sim_world *world, struct sim_late_order order) {
    story_create(world, &(struct sim_set_spec){.releases = true, .policy = "never"});
    story_suspend(world, true);
    story_settle(world);
    world->late_order = order;
    story_suspend(world, false);
    sim_sleep(world, WORK_MS);
    story_suspend(world, true);
    resume_and_end(world);
}

void story_late_create(struct sim_world *world) {
    delay_at_resume(world, (struct sim_late_order){SIM_KUBE_LATE, "POST", CC_KEY_RESTORE});
}

/* The rollback is requested just before that pod arrives, and its write of the tag is slow. */
CC_YIELDS static void roll_back_amid_late_create(struct sim_world *world, bool restarts) {
    story_create(world, &(struct sim_set_spec){.releases = true, .policy = "never"});
    sim_user_snapshot(world, "s", "CocoonSet", "a", 0);
    story_suspend(world, true);
    story_settle(world);
    world->late_order = (struct sim_late_order){SIM_KUBE_LATE, "POST", CC_KEY_RESTORE};
    story_suspend(world, false);
    sim_sleep(world, SIM_LATE_MAX_MS - SLOW_WRITE_MS * 3 / 2 - (restarts ? RESTART_MS : 0));
    if (restarts) {
        world->operators[0].restart_ms = RESTART_MS;
        sim_daemon_kill(&world->operators[0], "so that no operator knows of its request");
    }
    world->operators[0].slow_write_ms = SLOW_WRITE_MS;
    sim_user_restore(world, "a", "s");
    sim_sleep(world, WORK_MS + (restarts ? RESTART_MS : 0));
    world->operators[0].slow_write_ms = 0;
    resume_and_end(world);
}

void story_late_create_at_rollback(struct sim_world *world) {
    roll_back_amid_late_create(world, false);
}

void story_earlier_create_at_rollback(struct sim_world *world) {
    roll_back_amid_late_create(world, true);
}

void story_late_delete(struct sim_world *world) {
    delay_at_resume(world, (struct sim_late_order){SIM_REGISTRY_LATE_DELETE, "DELETE", ""});
}

void story_late_seed(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.releases = true, .policy = "never"});
    sim_user_snapshot(world, "s", "CocoonSet", "a", 0);
    story_suspend(world, true);
    story_settle(world);
    world->late_order = (struct sim_late_order){SIM_REGISTRY_LATE_PUT, "PUT", CC_TAG_HIBERNATE};
    sim_user_restore(world, "a", "s");
    story_suspend(world, false);
    sim_sleep(world, WORK_MS);
    story_suspend(world, true);
    story_settle(world);
    sim_late_write_deliver(world, sim_ledger_of_pod(world, "a-0"));
    resume_and_end(world);
}

void story_late_capture(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    world->late_order = (struct sim_late_order){SIM_REGISTRY_LATE_PUT, "PUT", CC_TAG_SNAPSHOT_PREFIX};
    sim_user_snapshot(world, "s", "CocoonSet", "a", 0);
    resume_and_end(world);
}

void story_late_copy(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    story_suspend(world, true);
    story_settle(world);
    world->late_order = (struct sim_late_order){SIM_REGISTRY_LATE_PUT, "PUT", CC_TAG_SNAPSHOT_PREFIX};
    sim_user_snapshot(world, "s", "CocoonSet", "a", 0);
    for (int ms = 0; ms < WORK_MS && world->late_order.method; ms++)
        sim_sleep(world, 1);
    sim_user_delete_snapshot(world, "s");
    resume_and_end(world);
}

void story_late_hibernate(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    world->late_order = (struct sim_late_order){SIM_KUBE_LATE, "PATCH", CC_KEY_HIBERNATE "\":\"true"};
    story_suspend(world, true);
    sim_sleep(world, WORK_MS);
    story_suspend(world, false);
    resume_and_end(world);
}
