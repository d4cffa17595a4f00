/* Stories of local forks on hosts that make periodic copies. A fork counts as its source did: a lost host costs it
 * about one interval of work, whichever of its ancestors has done that work. */
#include <stdio.h>

#include "base/json.h"
#include "base/text.h"
#include "copies.h"
#include "forks.h"
#include "lost_hosts.h"
#include "meta/keys.h"
#include "meta/last_copy.h"
#include "meta/local_capture.h"
#include "oci/reference.h"
#include "scenarios.h"
#include "support/node/fake_host_internal.h"

#define INTERVAL_MS 300000
#define STEP_MS 60000 /* between two forks of a chain */
#define CHAIN_MAX 16
#define SOON_MS 20000
#define POLL_MS 200
#define QUICK_POLL_MS 10 /* where the next step must meet the agent's background work */
#define PATIENCE_MS 900000
#define AWAY_MS 300000
#define SLOW_MOUNT_MS 2000
#define SLOW_STEP_MS 1500 /* a save, and a read of the base */
#define SAVE "snapshot save"

/* Guest n is the main agent of set "gn", and was forked from the snapshot "sn". */
struct guest {
    char set[8], pod[12], snapshot[24];
};

static struct guest guest(int number) {
    struct guest names;

    snprintf(names.set, sizeof names.set, "g%d", number % 100);
    snprintf(names.pod, sizeof names.pod, "g%d-0", number % 100);
    snprintf(names.snapshot, sizeof names.snapshot, "s%d" SIM_LOCAL_FORK, number % 100);
    return names;
}

/* For what holds only when no call is made to fail. */
static void expect(struct sim_world *world, bool holds, const char *what) {
    if (!holds && world->options->crash_call == 0)
        sim_violation(world, "u", "expected that %s", what);
}

static uint64_t base_of(struct sim_world *world, int number) {
    return sim_ledger_value_at(world, sim_ledger_of_pod(world, guest(number).pod)->name, CC_TAG_BASE);
}

static uint64_t memory_of(struct sim_world *world, int number) {
    return story_memory(world, guest(number).pod);
}

static const char *annotation(struct sim_world *world, int number, const char *key) {
    return sim_annotation(sim_pod(world, guest(number).pod), key);
}

static struct fake_host *host_of(struct sim_world *world, int number) {
    return story_host_of(world, guest(number).pod);
}

static void create(struct sim_world *world, int number, const char *more) {
    sim_ledger_add_set(world, guest(number).set);
    sim_user_create_set(world, guest(number).set,
                        &(struct sim_set_spec){.image = STORY_IMAGE, .policy = "never", .more = more});
}

CC_YIELDS static void begin(struct sim_world *world) {
    world->copy_interval_ms = INTERVAL_MS;
    for (size_t i = 0; i < world->node_count; i++)
        world->hosts[i]->has_drafts = true;
    create(world, 0, NULL);
    story_settle(world);
}

/* Until :base has the guest's present memory. Returns that base's memory. */
CC_YIELDS static uint64_t await_copy(struct sim_world *world, int number) {
    uint64_t memory = memory_of(world, number);

    for (int64_t ms = 0; ms < PATIENCE_MS && !world->is_failed && base_of(world, number) < memory; ms += POLL_MS)
        sim_sleep(world, POLL_MS);
    return base_of(world, number);
}

/* Of the guest before that one. */
CC_YIELDS static void capture_for(struct sim_world *world, int number) {
    const struct guest fork = guest(number);

    sim_user_snapshot(world, fork.snapshot, "Pod", guest(number - 1).pod, 0);
    for (int64_t ms = 0; ms < PATIENCE_MS && !world->is_failed && !sim_fork_can_begin(world, fork.snapshot);
         ms += POLL_MS)
        sim_sleep(world, POLL_MS);
}

/* As a client does, it returns when the fork is ready, and deletes the snapshot. */
CC_YIELDS static void start(struct sim_world *world, int number) {
    const struct guest fork = guest(number);
    char more[64];

    snprintf(more, sizeof more, "'fromSnapshot':'%s',", fork.snapshot);
    create(world, number, more);
    for (int64_t ms = 0;
         ms < PATIENCE_MS && !world->is_failed && !cc_text_equal(sim_fork_phase(world, fork.set), "Completed");
         ms += QUICK_POLL_MS)
        sim_sleep(world, QUICK_POLL_MS);
    expect(world, *annotation(world, number, CC_KEY_FROM_CAPTURE), "the fork is local");
    sim_user_delete_snapshot(world, fork.snapshot);
}

CC_YIELDS static void delete_guest(struct sim_world *world, int number) {
    const struct guest names = guest(number);

    sim_user_delete_set(world, names.set);
    for (int64_t ms = 0; ms < PATIENCE_MS && !world->is_failed && sim_pod(world, names.pod); ms += QUICK_POLL_MS)
        sim_sleep(world, QUICK_POLL_MS);
}

CC_YIELDS static void fork_and_delete_source(struct sim_world *world, int number) {
    capture_for(world, number);
    start(world, number);
    delete_guest(world, number - 1);
}

CC_YIELDS static void end(struct sim_world *world) {
    sim_copies_end(world);
    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next)
        if (cc_text_ends_with(vm->pod, "-0") && sim_set(world, vm->set))
            sim_user_delete_set(world, vm->set);
    story_settle(world);
}

/* The guest must resume elsewhere, with at least that memory. */
CC_YIELDS static void lose_host_and_end(struct sim_world *world, int number, uint64_t memory) {
    size_t host = story_index_of(world, guest(number).pod);

    sim_host_lose(world, host);
    sim_copies_end(world);
    sim_user_taint_out_of_service(world, sim_host_name(host), true);
    sim_sleep(world, AWAY_MS);
    sim_user_taint_out_of_service(world, sim_host_name(host), false);
    sim_host_replace(world, host);
    story_settle(world);
    expect(world, memory > 0 && sim_memory_includes(world, memory_of(world, number), memory),
           "the fork resumes the work of its ancestors");
    end(world);
}

/* After each fork, the registry must have what the chain had done `steps_at_risk` forks earlier. */
CC_YIELDS static void play_chain(struct sim_world *world, int length, int steps_at_risk) {
    uint64_t memories[CHAIN_MAX + 1] = {memory_of(world, 0)};

    for (int number = 1; number <= length && !world->is_failed; number++) {
        sim_sleep(world, STEP_MS);
        memories[number] = memory_of(world, number - 1);
        fork_and_delete_source(world, number);
        if (number >= steps_at_risk)
            expect(world, sim_memory_includes(world, base_of(world, number), memories[number - steps_at_risk]),
                   "the last fork of a chain has a recent state outside its host");
    }
    lose_host_and_end(world, length, memories[length - steps_at_risk]);
}

CC_YIELDS static void story_chain(struct sim_world *world) {
    begin(world);
    size_t saves = fake_host_calls(host_of(world, 0), SAVE);
    const struct fake_host *home = host_of(world, 0);
    const int length = 12;

    play_chain(world, length, INTERVAL_MS / STEP_MS);
    expect(world, fake_host_calls(home, SAVE) - saves <= (size_t)length + 3, "a chain is copied once in an interval");
}

/* Each upload takes longer than its guest lives. */
CC_YIELDS static void story_hasty_chain(struct sim_world *world) {
    begin(world);
    fake_host_set_latency(host_of(world, 0), "snapshot export", 3 * STEP_MS / 2);
    play_chain(world, 9, INTERVAL_MS / STEP_MS + 2);
}

/* The source is copied again between the capture and the start of its fork, which must not get that later work. */
CC_YIELDS static void story_overtaken(struct sim_world *world) {
    begin(world);
    uint64_t copied = await_copy(world, 0);

    sim_sleep(world, INTERVAL_MS - 3 * SOON_MS);
    capture_for(world, 1);
    sim_sleep(world, SOON_MS);
    await_copy(world, 0);
    start(world, 1);
    delete_guest(world, 0);
    expect(world, base_of(world, 1) >= copied, "the fork has a state once its source has gone");
    lose_host_and_end(world, 1, copied);
}

CC_YIELDS static int delay_mounts(void *ctx CC_UNUSED, enum cc_registry_op op, const char *repository CC_UNUSED,
                                  const char *reference CC_UNUSED, struct cc_err *err) {
    return op == CC_REGISTRY_MOUNT_BLOB ? cc_sleep_ms(SLOW_MOUNT_MS, err) : 0;
}

/* The source has resumed a snapshot, and has no copy yet. Its deletion has to wait for the fork's mounts. */
CC_YIELDS static void story_of_resumed(struct sim_world *world) {
    begin(world);
    sim_user_patch_set(world, guest(0).set, "{'spec':{'suspend':true}}");
    story_settle(world);
    sim_user_patch_set(world, guest(0).set, "{'spec':{'suspend':false}}");
    story_settle(world);
    uint64_t resumed = base_of(world, 0);

    cc_memory_registry_set_hook(world->store, delay_mounts, NULL);
    fork_and_delete_source(world, 1);
    cc_memory_registry_set_hook(world->store, NULL, NULL);
    expect(world, base_of(world, 1) == resumed, "the fork has the snapshot that its source resumed");
    sim_sleep(world, SOON_MS);
    expect(world, *annotation(world, 1, CC_KEY_LAST_COPY), "the fork's pod shows that state");
    lose_host_and_end(world, 1, resumed);
}

CC_YIELDS static int delay_bases(void *ctx CC_UNUSED, enum cc_registry_op op, const char *repository CC_UNUSED,
                                 const char *reference, struct cc_err *err) {
    return op == CC_REGISTRY_GET_MANIFEST && cc_text_equal(reference, CC_TAG_BASE) ? cc_sleep_ms(SLOW_STEP_MS, err) : 0;
}

CC_YIELDS static void story_far_registry(struct sim_world *world) {
    begin(world);
    uint64_t copied = await_copy(world, 0);

    sim_sleep(world, SOON_MS);
    fake_host_set_latency(host_of(world, 0), SAVE, SLOW_STEP_MS);
    cc_memory_registry_set_hook(world->store, delay_bases, NULL);
    struct cc_mono asked = cc_now_mono();

    capture_for(world, 1);
    expect(world, cc_mono_diff_ms(cc_now_mono(), asked) < 2 * SLOW_STEP_MS, "the base is read during the save");
    cc_memory_registry_set_hook(world->store, NULL, NULL);
    start(world, 1);
    delete_guest(world, 0);
    expect(world, base_of(world, 1) == copied, "the fork has its source's copy");
    end(world);
}

CC_YIELDS static int refuse_mounts(void *ctx CC_UNUSED, enum cc_registry_op op, const char *repository CC_UNUSED,
                                   const char *reference CC_UNUSED, struct cc_err *err) {
    return op == CC_REGISTRY_MOUNT_BLOB ? cc_err_set(err, CC_DENIED, "mounts are not allowed") : 0;
}

/* The source's copy cannot be shared, so the fork gets its own. */
CC_YIELDS static void story_unshared(struct sim_world *world) {
    begin(world);
    await_copy(world, 0);
    uint64_t memory = memory_of(world, 0);

    cc_memory_registry_set_hook(world->store, refuse_mounts, NULL);
    fork_and_delete_source(world, 1);
    cc_memory_registry_set_hook(world->store, NULL, NULL);
    sim_sleep(world, SOON_MS);
    expect(world, base_of(world, 1) >= memory, "a fork without its source's copy is copied at once");
    lose_host_and_end(world, 1, memory);
}

CC_YIELDS static void restart_agent(struct sim_world *world, int number, const char *when) {
    sim_daemon_kill(&world->nodes[story_index_of(world, guest(number).pod)], when);
    sim_sleep(world, SOON_MS);
}

CC_YIELDS static void story_restart(struct sim_world *world) {
    begin(world);
    sim_sleep(world, STEP_MS);
    fork_and_delete_source(world, 1);
    sim_sleep(world, STEP_MS);
    restart_agent(world, 1, "after the fork of a young guest");
    sim_sleep(world, SOON_MS);
    expect(world, base_of(world, 1) == 0, "the fork of a young guest is not copied, also after a restart");
    sim_sleep(world, INTERVAL_MS - 3 * STEP_MS);
    expect(world, base_of(world, 1) > 0, "a restart does not put off its first copy");

    sim_sleep(world, 2 * STEP_MS);
    fork_and_delete_source(world, 2);
    sim_sleep(world, SOON_MS);
    uint64_t inherited = base_of(world, 2);

    restart_agent(world, 2, "after a fork has taken over a copy");
    sim_sleep(world, INTERVAL_MS - 2 * STEP_MS);
    expect(world, base_of(world, 2) > inherited, "an inherited copy keeps its age through a restart");

    uint64_t memory = memory_of(world, 2);

    capture_for(world, 3);
    restart_agent(world, 2, "between a capture and its fork");
    start(world, 3);
    delete_guest(world, 2);
    sim_sleep(world, SOON_MS);
    expect(world, base_of(world, 3) >= memory, "a fork whose source is unknown is copied at once");
    end(world);
}

SIM_SCENARIOS = {
    {"v3-copies-fork-chain", "a guest is forked every minute, each source is deleted, and the host is lost", 2,
     story_chain},
    {"v3-copies-fork-hasty", "the same, and no guest lives as long as a copy takes", 2, story_hasty_chain},
    {"v3-copies-fork-overtaken", "a source is copied between its capture and its fork", 2, story_overtaken},
    {"v3-copies-fork-resumed", "a fork takes over the snapshot that its source has resumed", 2, story_of_resumed},
    {"v3-encrypted-copies-fork", "the same with encryption", 2, story_of_resumed},
    {"v3-copies-fork-far", "a slow registry does not delay a capture", 2, story_far_registry},
    {"v3-copies-fork-unshared", "the registry does not let a fork share its source's copy", 2, story_unshared},
    {"v3-copies-fork-restart", "the agent restarts around forks", 1, story_restart},
};
