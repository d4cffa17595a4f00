/* Stories of guests that need the post-clone setup, or whose network comes late. */
#include "scenarios.h"

#define LATE_LEASE_MS 55000
#define LATE_AGENT_MS 200000

static void hibernate(struct sim_world *world) {
    story_suspend(world, true);
    story_settle(world);
}

static void wake(struct sim_world *world, const char *pod) {
    uint64_t memory = story_memory(world, pod);

    story_suspend(world, false);
    story_settle(world);
    story_expect_memory(world, pod, memory);
}

void story_firecracker(struct sim_world *world) {
    world->guests.on_firecracker = world->guests.has_probe_port = true;
    story_create(world, &(struct sim_set_spec){.replicas = 1});
    hibernate(world);
    wake(world, "a-1");
    story_delete_set(world);
}

void story_static_nics(struct sim_world *world) {
    fake_host_set_static_nics(world->hosts[0], true);
    story_clone_family(world, 1, false);
    hibernate(world);
    wake(world, "a-1");
    story_delete_set(world);
}

void story_network_late(struct sim_world *world) {
    world->guests.on_firecracker = true;
    story_create(world, &(struct sim_set_spec){.replicas = 0});
    hibernate(world);
    fake_host_delay_leases(world->hosts[0], LATE_LEASE_MS);
    wake(world, "a-0");
    fake_host_delay_leases(world->hosts[0], 0);
    hibernate(world);
    world->guests.agents_down_until_ms = sim_clock_ms(&world->clock) + LATE_AGENT_MS;
    wake(world, "a-0");
    story_delete_set(world);
}
