/* The networks of guests: which runs have clones that need the post-clone setup, leases and guest agents that come
 * late, and the rule that no pod is ready whose guest lacks its setup. */
#include "base/json.h"
#include "base/text.h"
#include "files.h"
#include "meta/keys.h"
#include "pools.h"
#include "sim.h"

#define LEASE_DELAY_MAX_MS 120000  /* a node waits 45 s before it reports `failed` */
#define AGENT_OUTAGE_MAX_MS 300000 /* and 180 s for the setup */
#define LATE_LEASE_ONE_IN 4
#define AGENT_OUTAGE_ONE_TICK_IN 600

static int run_in_guest(void *ctx, const char *vm_name, const char *const *argv, size_t argc, struct cc_buf *output) {
    const struct sim_daemon *node = ctx;

    (void)output;
    if (sim_clock_ms(&node->world->clock) < node->world->guests.agents_down_until_ms)
        return 1;
    sim_files_note_exec(node, vm_name, argv, argc);
    return sim_pools_exec(node, vm_name, argv, argc);
}

void sim_guests_build(struct sim_world *world) {
    struct sim_guests *guests = &world->guests;
    bool has_static_nics = false;

    sim_random_init(&guests->random, world->options->seed, "guests");
    if (!world->options->scenario) {
        has_static_nics = sim_random_below(&guests->random, 4) == 0;
        guests->on_firecracker = sim_random_below(&guests->random, 3) == 0;
        guests->has_probe_port = sim_random_below(&guests->random, 2) == 0;
        guests->are_late = sim_random_below(&guests->random, 3) == 0;
    }
    for (size_t i = 0; i < world->node_count; i++) {
        fake_host_require_setup(world->hosts[i], true);
        fake_host_set_static_nics(world->hosts[i], has_static_nics);
        fake_host_on_exec(world->hosts[i], run_in_guest, &world->nodes[i]);
        fake_host_on_agent(world->hosts[i], run_in_guest, &world->nodes[i]);
    }
}

static void draw_delays(struct sim_world *world) {
    struct sim_guests *guests = &world->guests;

    for (size_t i = 0; i < world->node_count; i++) {
        bool is_late = world->faults_on && sim_random_below(&guests->random, LATE_LEASE_ONE_IN) == 0;

        fake_host_delay_leases(world->hosts[i],
                               is_late ? sim_random_between(&guests->random, 0, LEASE_DELAY_MAX_MS) : 0);
    }
    if (world->faults_on && sim_random_below(&guests->random, AGENT_OUTAGE_ONE_TICK_IN) == 0) {
        guests->agents_down_until_ms =
            sim_clock_ms(&world->clock) + sim_random_between(&guests->random, 0, AGENT_OUTAGE_MAX_MS);
        sim_trace(world, "world", "guest agents do not answer until %lld ms", (long long)guests->agents_down_until_ms);
    }
}

static bool is_linux_with_agent(const json_t *pod) {
    return cc_text_equal(sim_annotation(pod, CC_KEY_OS), "linux") &&
           !cc_text_equal(sim_annotation(pod, CC_KEY_GUEST_AGENT), "absent");
}

static void check_setup(struct sim_world *world, const json_t *pod) {
    if (!cc_text_equal(sim_annotation(pod, CC_KEY_LIFECYCLE_STATE), CC_STATE_READY))
        return;
    for (size_t i = 0; i < world->node_count; i++) {
        if (fake_host_vm_lacks_setup(world->hosts[i], sim_annotation(pod, CC_KEY_VM_ID)))
            sim_violation(world, "c", "pod %s is ready while its guest lacks its post-clone setup",
                          cc_json_text(cc_json_member(pod, "metadata"), "name"));
        if (is_linux_with_agent(pod) && fake_host_vm_is_unprepared(world->hosts[i], sim_annotation(pod, CC_KEY_VM_ID)))
            sim_violation(world, "c", "pod %s is ready before its guest's clock and identity are set",
                          cc_json_text(cc_json_member(pod, "metadata"), "name"));
    }
}

void sim_guests_check(struct sim_world *world) {
    sim_for_each_pod(world, check_setup);
}

void sim_guests_tick(struct sim_world *world) {
    if (world->guests.are_late)
        draw_delays(world);
}
