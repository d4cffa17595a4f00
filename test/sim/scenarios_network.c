/* Stories of guests that need the post-clone setup, or whose network comes late. */
#include "scenarios.h"

#define LATE_LEASE_MS 55000
#define LATE_AGENT_MS 200000
#define BROKEN_FIREWALL_MS 600000 /* longer than a node retries a start before it reports `failed` */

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

static void break_firewall_for_a_while(struct sim_world *world) {
    world->nodes[0].has_broken_firewall = true;
    sim_sleep(world, BROKEN_FIREWALL_MS);
    world->nodes[0].has_broken_firewall = false;
    story_settle(world);
}

void story_firewall_broken(struct sim_world *world) {
    world->nodes[0].has_slow_firewall = true;
    story_create(world, &(struct sim_set_spec){.replicas = 0});
    hibernate(world);
    uint64_t memory = story_memory(world, "a-0");
    struct sim_vm *vm = sim_ledger_of_pod(world, "a-0");

    story_suspend(world, false);
    break_firewall_for_a_while(world);
    story_expect_memory(world, "a-0", memory);
    sim_ledger_permit_awake(world, vm, "its VM stopped");
    if (fake_host_has_vm(world->hosts[0], vm->name))
        fake_host_set_vm_state(world->hosts[0], vm->name, "stopped", true);
    break_firewall_for_a_while(world);
    story_delete_set(world);
}
