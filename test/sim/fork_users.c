/* Clients that fork a guest of another user's set, and may die or give up at any step. */
#include <stdio.h>

#include "base/json.h"
#include "base/text.h"
#include "forks.h"
#include "inheritance.h"

#define POLL_MS 200
#define PATIENCE_MS 60000
#define PAUSE_MAX_MS 40000

static const char *const FORKS[] = {"x", "y"};

bool sim_fork_can_begin(const struct sim_world *world, const char *snapshot) {
    const json_t *status = cc_json_member(sim_snapshot(world, snapshot), "status");

    return !sim_snapshot(world, snapshot) || cc_json_member(status, "localCapture") ||
           cc_json_member(status, "completionTime");
}

/* NULL if none runs. */
static const struct sim_vm *any_running_guest(struct sim_world *world, struct sim_random *draw) {
    const struct sim_vm *chosen = NULL;
    uint64_t count = 0;

    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next)
        if (!vm->is_pooled && sim_ledger_is_live(world, vm->name) && sim_random_below(draw, ++count) == 0)
            chosen = vm;
    return chosen;
}

static void create_fork(struct sim_world *world, struct sim_random *draw, const char *name, const char *snapshot) {
    const json_t *member = json_array_get(cc_json_path(sim_snapshot(world, snapshot), "status", "members", NULL), 0);
    char more[96];

    snprintf(more, sizeof more, "'fromSnapshot':'%s',", snapshot);
    const struct sim_set_spec spec = {.image = cc_json_text(member, "image"),
                                      .os = cc_json_text(member, "os"),
                                      .releases = sim_random_below(draw, 2) == 0,
                                      .more = more};

    if (!spec.image || sim_set(world, name) ||
        !(sim_random_below(draw, 2) ? sim_user_copy(world, name, "") : sim_user_create_set(world, name, &spec)))
        return;
    sim_inheritance_note_copy(world, name);
    world->result->tally.actions[SIM_FORK_LOCALLY][0]++;
}

CC_YIELDS static void pause_at_most(struct sim_world *world, struct sim_random *draw, int64_t ms) {
    for (int64_t left = sim_random_between(draw, 0, ms); left > 0 && world->faults_on; left -= POLL_MS)
        sim_sleep(world, POLL_MS);
}

CC_YIELDS static void fork_once(struct sim_world *world, struct sim_random *draw) {
    const struct sim_vm *source = any_running_guest(world, draw);
    char name[48];

    snprintf(name, sizeof name, "f%lld" SIM_LOCAL_FORK, (long long)sim_clock_ms(&world->clock));
    if (!source)
        return;
    sim_inheritance_follow(world, name, source->set);
    if (!sim_user_snapshot(world, name, "Pod", source->pod, (int)sim_random_between(draw, 10, 120)))
        return;
    sim_user_select_source(world, sim_random_below(draw, 6) == 0);
    for (int64_t ms = 0; ms < PATIENCE_MS && world->faults_on && !sim_fork_can_begin(world, name); ms += POLL_MS)
        sim_sleep(world, POLL_MS);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(FORKS); i++) {
        pause_at_most(world, draw, sim_random_below(draw, 4) ? 0 : PAUSE_MAX_MS / 2);
        create_fork(world, draw, FORKS[i], name);
    }
    pause_at_most(world, draw, sim_random_below(draw, 4) ? PAUSE_MAX_MS : 1000);
    sim_user_select_source(world, false);
    if (sim_random_below(draw, 3) > 0)
        sim_user_delete_snapshot(world, name);
}

static void use_fork(struct sim_world *world, struct sim_random *draw, const char *name) {
    if (!sim_set(world, name))
        return;
    if (sim_random_below(draw, 2) == 0)
        sim_user_delete_set(world, name);
    else
        sim_user_patch_set(world, name,
                           sim_is_suspended(sim_set(world, name)) ? "{'spec':{'suspend':false}}"
                                                                  : "{'spec':{'suspend':true}}");
}

void sim_fork_users_run(void *arg) {
    struct sim_world *world = arg;
    struct sim_random draw;

    sim_random_init(&draw, world->options->seed, "forks");
    if (!world->has_registry || sim_random_below(&draw, 3) == 0)
        return;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(FORKS); i++)
        sim_ledger_add_set(world, FORKS[i]);
    while (world->faults_on) {
        pause_at_most(world, &draw, PAUSE_MAX_MS);
        fork_once(world, &draw);
        for (size_t i = 0; i < CC_ARRAY_LENGTH(FORKS); i++)
            use_fork(world, &draw, FORKS[i]);
    }
}
