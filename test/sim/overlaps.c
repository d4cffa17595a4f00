/* The user of the set "r" reboots it, and does not wait: pauses, rollbacks, drains, edits and faults of its host follow
 * within seconds. The other users' reboots seldom meet any of these. */
#include <stdio.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "lost_hosts.h"
#include "pools.h"
#include "reboots.h"
#include "scenarios.h"

#define SET "r"
#define POD SET "-0"
#define CALM_MS 60000 /* that the user waits for the set to run before the next round */

struct user {
    struct sim_world *world;
    struct sim_random random;
    char snapshot[24]; /* the name of the last one; "" = none */
};

static bool one_in(struct user *user, uint64_t count) {
    return sim_random_below(&user->random, count) == 0;
}

CC_YIELDS static void wait_ms(const struct user *user, int64_t ms) {
    for (int64_t left = ms; left > 0 && user->world->faults_on; left -= 1000)
        sim_sleep(user->world, left < 1000 ? left : 1000);
}

CC_YIELDS static void wait_up_to(struct user *user, int64_t ms) {
    wait_ms(user, sim_random_between(&user->random, 1, ms));
}

static bool is_usable(const struct user *user) {
    const json_t *set = sim_set(user->world, SET);

    return user->world->faults_on && set && !sim_is_deleting(set);
}

CC_YIELDS static void await_phase(const struct user *user, const char *phase) {
    for (int64_t ms = 0; ms < CALM_MS && is_usable(user); ms += 1000) {
        sim_sleep(user->world, 1000);
        if (cc_text_equal(sim_text(sim_set(user->world, SET), "status", "phase"), phase))
            return;
    }
}

static bool suspend(const struct user *user, bool on) {
    return sim_user_patch_set(user->world, SET, on ? "{'spec':{'suspend':true}}" : "{'spec':{'suspend':false}}");
}

/* No host has the last of these sizes. */
static bool edit_size(struct user *user) {
    static const char *const sizes[] = {"512Mi", "768Mi", "1Gi", "500Gi"};
    char *patch cc_cleanup(cc_free_p) = cc_xasprintf("{'spec':{'agent':{'resources':{'requests':{'memory':'%s'}}}}}",
                                                     sizes[sim_random_below(&user->random, CC_ARRAY_LENGTH(sizes))]);

    return sim_user_patch_set(user->world, SET, patch);
}

static void undo_edits(const struct user *user) {
    sim_user_patch_set(user->world, SET,
                       "{'spec':{'suspend':false,'agent':{'replicas':0,'resources':{'requests':{'memory':'512Mi'}}}}}");
}

/* --- faults of the guest's host ----------------------------------------------------------------------------------- */

static void fail_probe(struct user *user, size_t host) {
    struct sim_world *world = user->world;

    sim_trace(world, "disaster", "the runtime of node-%zu reports no platform", host);
    world->nodes[host].probe_fails_until_ms =
        sim_clock_ms(&world->clock) + sim_random_between(&user->random, 20000, 90000);
    world->result->tally.faults[SIM_PROBE_FAILS][1]++;
}

static void slow_saves(struct user *user, size_t host) {
    sim_trace(user->world, "disaster", "saves on node-%zu are slow", host);
    fake_host_set_latency(user->world->hosts[host], "vm hibernate", sim_random_between(&user->random, 20000, 50000));
    user->world->result->tally.faults[SIM_SLOW_SAVE][1]++;
}

/* Only where lost_hosts.c loses none, since the two would replace each other's hosts. */
CC_YIELDS static void lose_host(struct user *user, size_t host) {
    struct sim_world *world = user->world;

    if (!world->has_named || world->rates[SIM_HOST_LOST])
        return;
    sim_host_lose(world, host);
    sim_user_taint_out_of_service(world, world->nodes[host].name, true);
    wait_ms(user, 90000);
    sim_host_replace(world, host);
}

/* --- a round ------------------------------------------------------------------------------------------------------ */

CC_YIELDS static bool drain(struct user *user, size_t host) {
    const char *node = user->world->nodes[host].name;
    bool done = sim_user_drain(user->world, node);

    wait_up_to(user, 6000);
    sim_user_cordon(user->world, node, false);
    return done;
}

CC_YIELDS static bool request(struct user *user, size_t host) {
    struct sim_world *world = user->world;

    world->user_errs = one_in(user, 10);
    switch (sim_random_below(&user->random, 7)) {
    case 0:
    case 1:
        return suspend(user, !sim_is_suspended(sim_set(world, SET)));
    case 2:
        return sim_user_restore(world, SET, sim_snapshot(world, user->snapshot) ? user->snapshot : NULL);
    case 3:
        return drain(user, host);
    case 4:
        return edit_size(user);
    case 5:
        return sim_user_patch_set(world, SET, "{'spec':{'agent':{'replicas':1}}}");
    default:
        return sim_user_reboot(world, SET, NULL);
    }
}

CC_YIELDS static void overlap(struct user *user) {
    struct sim_world *world = user->world;
    size_t host = story_index_of(world, POD);

    if (one_in(user, 8)) {
        sim_daemon_kill(one_in(user, 2) ? &world->nodes[host] : &world->operators[0], "amid a reboot");
    } else if (one_in(user, 8)) {
        lose_host(user, host);
    } else {
        world->result->tally.actions[SIM_OVERLAP][0]++;
        bool done = request(user, host);

        world->result->tally.actions[SIM_OVERLAP][1] += done;
    }
}

/* Gives the guest older states, which a rollback or a failover can take. */
CC_YIELDS static void prepare(struct user *user) {
    if (user->world->has_named && one_in(user, 2)) {
        snprintf(user->snapshot, sizeof user->snapshot, "r%lld", (long long)sim_clock_ms(&user->world->clock));
        sim_user_snapshot(user->world, user->snapshot, "CocoonSet", SET, 0);
    } else if (one_in(user, 2) && suspend(user, true)) {
        await_phase(user, "Suspended");
        suspend(user, false);
        await_phase(user, "Running");
    }
    wait_up_to(user, 15000);
}

/* The boot is slow, so that the revert meets each stage. */
CC_YIELDS static void edit_and_revert(struct user *user, size_t host) {
    fake_host_set_latency(user->world->hosts[host], "vm clone", sim_random_between(&user->random, 0, 8000));
    edit_size(user);
    wait_up_to(user, 12000);
    if (is_usable(user))
        undo_edits(user);
    wait_up_to(user, 8000);
    fake_host_set_latency(user->world->hosts[host], "vm clone", 0);
}

CC_YIELDS static void play_round(struct user *user) {
    struct sim_world *world = user->world;
    size_t host = story_index_of(world, POD);

    if (world->rates[SIM_SLOW_SAVE] && one_in(user, 3))
        slow_saves(user, host);
    if (world->rates[SIM_PROBE_FAILS] && one_in(user, 4)) {
        fail_probe(user, host);
        wait_up_to(user, 20000);
    }
    if (is_usable(user) && one_in(user, 4))
        edit_and_revert(user, host);
    if (is_usable(user) && one_in(user, 3))
        edit_size(user);
    else if (is_usable(user))
        sim_user_reboot(world, SET, one_in(user, 2) ? NULL : "1Gi");
    for (uint64_t left = sim_random_below(&user->random, 6); left > 0 && is_usable(user); left--) {
        wait_up_to(user, one_in(user, 2) ? 500 : 6000);
        if (is_usable(user))
            overlap(user);
    }
    wait_up_to(user, 50000);
    fake_host_set_latency(world->hosts[host], "vm hibernate", 0);
    world->nodes[host].probe_fails_until_ms = 0;
    undo_edits(user);
}

void sim_overlaps_run(void *world) {
    struct user user = {.world = world};

    sim_random_init(&user.random, user.world->options->seed, "overlaps");
    if (!user.world->has_registry)
        return;
    sim_sleep(world, 1000);
    sim_ledger_add_set(world, SET);
    while (user.world->faults_on) {
        if (!sim_set(world, SET))
            sim_user_create_set(world, SET, &(struct sim_set_spec){.image = "r/y:1", .releases = one_in(&user, 3)});
        await_phase(&user, "Running");
        if (is_usable(&user))
            prepare(&user);
        if (is_usable(&user))
            play_round(&user);
        wait_ms(&user, 1000);
    }
}
