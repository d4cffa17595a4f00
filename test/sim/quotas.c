#include "quotas.h"

#include <string.h>

#include "base/text.h"

#define CHANGE_MEAN_MS 40000

static const struct {
    const char *plural;
    enum sim_fault fault;
} kinds[SIM_QUOTA_COUNT] = {
    [SIM_QUOTA_PODS] = {"pods", SIM_POD_QUOTA},
    [SIM_QUOTA_SNAPSHOTS] = {"cocoonsnapshots", SIM_SNAPSHOT_QUOTA},
};

bool sim_quota_refuses(struct sim_world *world, const char *method, const char *path) {
    for (int kind = 0; kind < SIM_QUOTA_COUNT; kind++) {
        if (!world->quotas[kind].is_set || !cc_text_equal(method, "POST") ||
            !cc_text_starts_with(strrchr(path, '/') + 1, kinds[kind].plural))
            continue;
        bool is_full = fake_kube_count(world->api, kinds[kind].plural) >= world->quotas[kind].hard;

        world->result->tally.faults[kinds[kind].fault][is_full]++;
        if (is_full)
            sim_trace(world, "cluster", "exceeded quota of %s", kinds[kind].plural);
        return is_full;
    }
    return false;
}

void sim_quota_set(struct sim_world *world, enum sim_quota_kind kind, size_t spare) {
    world->quotas[kind] = (struct sim_quota){true, fake_kube_count(world->api, kinds[kind].plural) + spare};
    sim_trace(world, "user", "quota of %zu %s", world->quotas[kind].hard, kinds[kind].plural);
}

void sim_quota_remove(struct sim_world *world, enum sim_quota_kind kind) {
    world->quotas[kind].is_set = false;
    sim_trace(world, "user", "no quota of %s", kinds[kind].plural);
}

void sim_quotas_run(void *arg) {
    struct sim_world *world = arg;
    struct sim_random draw;

    sim_random_init(&draw, world->options->seed, "quotas");
    if (sim_random_below(&draw, 2) != 0)
        return;
    while (cc_sleep_ms(sim_random_between(&draw, 0, 2 * CHANGE_MEAN_MS), NULL) == 0 && world->faults_on) {
        enum sim_quota_kind kind = sim_random_below(&draw, 2) == 0 ? SIM_QUOTA_PODS : SIM_QUOTA_SNAPSHOTS;

        if (world->quotas[kind].is_set)
            sim_quota_remove(world, kind);
        else if (world->rates[kinds[kind].fault] > 0)
            sim_quota_set(world, kind, sim_random_below(&draw, 3));
    }
    sim_quota_remove(world, SIM_QUOTA_PODS);
}
