/* Stories of periodic copies. Their hosts have drafts, like a runtime that saves a guest while it runs. */
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "copies.h"
#include "forks.h"
#include "full_disk.h"
#include "lost_hosts.h"
#include "meta/keys.h"
#include "meta/last_copy.h"
#include "meta/snapshot_owner.h"
#include "oci/reference.h"
#include "pools.h"
#include "scenarios.h"
#include "support/node/fake_host_internal.h"

#define INTERVAL_MS 120000 /* longer than the 45 s of rest that story_settle waits for */
#define SOON_MS 10000
#define POLL_MS 500
#define EDIT_MS 1000
#define STALL_MS 600000
#define PATIENCE_MS 1500000
#define AWAY_MS 300000
#define FIRST_PACK 2 /* the layer after the map and its index */
#define EXPORT "snapshot export"
#define SAVE "snapshot save"

/* For what holds only when no call is made to fail. */
static void expect(struct sim_world *world, bool holds, const char *what) {
    if (!holds && world->options->crash_call == 0)
        sim_violation(world, "u", "expected that %s", what);
}

static uint64_t base_of(struct sim_world *world, const char *pod) {
    return sim_ledger_value_at(world, sim_ledger_of_pod(world, pod)->name, CC_TAG_BASE);
}

static const char *annotation(const struct sim_world *world, const char *key) {
    return sim_annotation(sim_pod(world, "a-0"), key);
}

static void turn_on(struct sim_world *world) {
    world->copy_interval_ms = INTERVAL_MS;
    for (size_t i = 0; i < world->node_count; i++)
        world->hosts[i]->has_drafts = true;
}

/* Returns the guest's host. */
CC_YIELDS static struct fake_host *begin(struct sim_world *world, const char *more) {
    turn_on(world);
    story_create(world, &(struct sim_set_spec){.policy = "never", .more = more});
    return story_host_of(world, "a-0");
}

/* Until :base has the guest's present memory, which must happen whatever call fails. Returns the time that it took. */
CC_YIELDS static int64_t await_copy(struct sim_world *world, const char *pod) {
    uint64_t memory = story_memory(world, pod);
    int64_t ms = 0;

    for (; ms < PATIENCE_MS && !world->is_failed && base_of(world, pod) < memory; ms += POLL_MS)
        sim_sleep(world, POLL_MS);
    if (ms >= PATIENCE_MS)
        sim_violation(world, "u", "%s is not copied", pod);
    return ms;
}

/* Until the host has begun a call of that verb, which then takes long. Later calls are quick again. */
CC_YIELDS static void stall_next(struct sim_world *world, struct fake_host *host, const char *verb) {
    size_t calls = fake_host_calls(host, verb);

    fake_host_set_latency(host, verb, STALL_MS);
    for (int64_t ms = 0; ms < 2 * INTERVAL_MS && fake_host_calls(host, verb) == calls; ms += POLL_MS)
        sim_sleep(world, POLL_MS);
    fake_host_set_latency(host, verb, 0);
    expect(world, fake_host_calls(host, verb) > calls, "a copy has begun");
}

CC_YIELDS static void end(struct sim_world *world) {
    json_t *snapshots cc_cleanup(cc_json_decref_p) = sim_snapshots(world);

    sim_copies_end(world);
    for (size_t i = 0; i < json_array_size(snapshots); i++)
        sim_user_delete_snapshot(world, cc_json_text(cc_json_member(json_array_get(snapshots, i), "metadata"), "name"));
    if (sim_set(world, "b"))
        sim_user_delete_set(world, "b");
    story_delete_set(world);
}

/* The guest must resume elsewhere with the memory that :base has now. */
CC_YIELDS static void lose_host(struct sim_world *world) {
    size_t host = story_index_of(world, "a-0");

    sim_host_lose(world, host);
    uint64_t memory = base_of(world, "a-0");

    sim_copies_end(world);
    sim_user_taint_out_of_service(world, sim_host_name(host), true);
    sim_sleep(world, AWAY_MS);
    sim_user_taint_out_of_service(world, sim_host_name(host), false);
    sim_host_replace(world, host);
    story_settle(world);
    if (!world->is_failed && (memory == 0 || !sim_memory_includes(world, story_memory(world, "a-0"), memory)))
        sim_violation(world, "j", "the guest has not resumed its copy");
}

CC_YIELDS static void story_copy_failover(struct sim_world *world) {
    const struct fake_host *home = begin(world, NULL);

    expect(world, fake_host_calls(home, SAVE) == 0, "a young guest is not copied");
    expect(world, await_copy(world, "a-0") < INTERVAL_MS, "the first copy comes at the age of one interval");
    sim_sleep(world, SOON_MS);
    const json_t *agent = json_array_get(cc_json_path(sim_set(world, "a"), "status", "agents", NULL), 0);
    const char *time = cc_json_text(agent, "lastCopyTime");

    expect(world, time && cc_text_starts_with(annotation(world, CC_KEY_LAST_COPY), time), "the status has its time");
    expect(world, await_copy(world, "a-0") < INTERVAL_MS, "the next copy follows within the interval");
    sim_sleep(world, SOON_MS);
    expect(world, fake_host_calls(home, SAVE) == 2 && fake_host_snapshot_count(home) == 0, "two copies leave no file");
    lose_host(world);
    end(world);
}

CC_YIELDS static void story_copy_cut_off(struct sim_world *world) {
    struct fake_host *home = begin(world, NULL);

    await_copy(world, "a-0");
    sim_sleep(world, SOON_MS);
    stall_next(world, home, EXPORT);
    lose_host(world);
    end(world);
}

CC_YIELDS static void story_copy_restart(struct sim_world *world) {
    struct fake_host *home = begin(world, NULL);
    struct sim_daemon *agent = &world->nodes[story_index_of(world, "a-0")];

    await_copy(world, "a-0");
    sim_sleep(world, SOON_MS);
    sim_daemon_kill(agent, "after a copy");
    sim_sleep(world, INTERVAL_MS / 2);
    expect(world, fake_host_calls(home, SAVE) == 1, "a restart does not repeat a recent copy");
    expect(world, await_copy(world, "a-0") < INTERVAL_MS / 2, "a restart does not put off the next copy");
    sim_sleep(world, SOON_MS);
    stall_next(world, home, SAVE);
    size_t starts = fake_host_calls(home, "vm start");

    sim_daemon_kill(agent, "during the save of a copy");
    expect(world, await_copy(world, "a-0") < INTERVAL_MS / 2, "the next process repeats that copy");
    expect(world, fake_host_calls(home, "vm start") == starts + 1, "the next process unpauses the guest");
    end(world);
}

CC_YIELDS static void story_copy_overdue(struct sim_world *world) {
    const struct fake_host *home = begin(world, NULL);
    struct sim_daemon *agent = &world->nodes[story_index_of(world, "a-0")];

    await_copy(world, "a-0");
    sim_sleep(world, SOON_MS);
    uint64_t memory = base_of(world, "a-0");

    agent->is_unpushed = true;
    sim_sleep(world, INTERVAL_MS + SOON_MS);
    expect(world, !*annotation(world, CC_KEY_COPY_OVERDUE), "one failure does not make a copy overdue");
    sim_sleep(world, INTERVAL_MS);
    expect(world, *annotation(world, CC_KEY_COPY_OVERDUE), "the pod shows that its copy is overdue");
    expect(world, base_of(world, "a-0") == memory, "the failed copies have left the previous one");
    expect(world, fake_host_calls(home, SAVE) < 10, "the attempts back off");
    agent->is_unpushed = false;
    await_copy(world, "a-0");
    sim_sleep(world, SOON_MS);
    expect(world, !*annotation(world, CC_KEY_COPY_OVERDUE), "a copy ends that report");
    end(world);
}

CC_YIELDS static void story_copy_skipped(struct sim_world *world) {
    struct fake_host *home = begin(world, "'disruptionPolicy':'discard',");

    sim_sleep(world, 2 * INTERVAL_MS);
    expect(world, fake_host_calls(home, SAVE) == 0, "a discardable guest is not copied");
    home->has_drafts = false;
    sim_user_set_disruption_policy(world, "a", CC_DISRUPTION_HIBERNATE);
    sim_sleep(world, 2 * INTERVAL_MS);
    expect(world, fake_host_calls(home, SAVE) == 0 && !*annotation(world, CC_KEY_COPY_OVERDUE),
           "a runtime that stops its guest for the whole save makes no copy");
    sim_user_checkpoints(world, "a", INTERVAL_MS / 1000, 100);
    story_await_checkpoint(world, story_memory(world, "a-0"));
    home->has_drafts = true;
    sim_sleep(world, 3 * INTERVAL_MS + INTERVAL_MS / 2);
    json_t *checkpoints cc_cleanup(cc_json_decref_p) = sim_snapshots(world);

    expect(world, fake_host_calls(home, SAVE) == json_array_size(checkpoints) && *annotation(world, CC_KEY_LAST_COPY),
           "checkpoints take the place of copies");
    sim_user_checkpoints(world, "a", 0, 0);
    end(world);
}

/* Returns after the next write of :base. */
CC_YIELDS static void await_manifest(struct sim_world *world, const char *name) {
    char *before cc_cleanup(cc_free_p) =
        cc_xstrdup(cc_text_or(cc_memory_registry_tag(world->store, name, CC_TAG_BASE), ""));

    for (int64_t ms = 0; ms < PATIENCE_MS && !world->is_failed &&
                         cc_text_equal(before, cc_memory_registry_tag(world->store, name, CC_TAG_BASE));
         ms += POLL_MS)
        sim_sleep(world, POLL_MS);
}

/* The first pack has the pages that never change, so each copy reuses it. Its read-back falls due between the second
 * and the third copy. */
CC_YIELDS static void story_copy_damaged(struct sim_world *world) {
    world->pack_trust_ms = INTERVAL_MS + INTERVAL_MS / 4;
    begin(world, NULL);
    const char *name = sim_ledger_of_pod(world, "a-0")->name;

    await_copy(world, "a-0");
    sim_sleep(world, SOON_MS);
    expect(world, sim_damage_base(world, name, FIRST_PACK), "a pack is damaged");
    await_manifest(world, name);
    expect(world, base_of(world, "a-0") == 0, "a copy before the read-back shares the damage");
    await_manifest(world, name);
    expect(world, base_of(world, "a-0") > 0, "the copy that reads the pack back is whole");
    await_copy(world, "a-0");
    sim_sleep(world, SOON_MS);
    lose_host(world);
    end(world);
}

/* Sub-agents share their main agent's packs, of which this registry has a copy in each repository. */
CC_YIELDS static void story_shared_pack_damaged(struct sim_world *world) {
    static const char *const pods[] = {"a-2", "a-1"}; /* the later one of each round first */

    world->pack_trust_ms = 2 * INTERVAL_MS - INTERVAL_MS / 8; /* so that it always ends before the same guest's copy */
    begin(world, NULL);
    sim_user_patch_set(world, "a", "{'spec':{'agent':{'replicas':2}}}");
    sim_sleep(world, 3 * INTERVAL_MS);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(pods); i++) {
        await_copy(world, pods[i]);
        sim_sleep(world, SOON_MS);
        expect(world, sim_damage_base(world, sim_ledger_of_pod(world, pods[i])->name, FIRST_PACK), "a pack is damaged");
        sim_sleep(world, 3 * INTERVAL_MS);
        expect(world, base_of(world, pods[i]) > 0, "the sub-agent has a whole copy again");
    }
    end(world);
}

/* --- what users wait for ------------------------------------------------------------------------------------------ */

CC_YIELDS static void story_copy_suspended(struct sim_world *world) {
    struct fake_host *home = begin(world, NULL);

    stall_next(world, home, SAVE);
    story_suspend(world, true);
    expect(world, story_await_phase(world, "Suspended", SOON_MS), "a suspend does not wait for the save of a copy");
    story_settle(world);
    story_suspend(world, false);
    story_settle(world);
    expect(world, *annotation(world, CC_KEY_LAST_COPY), "a resumed guest's snapshot counts as its state");
    stall_next(world, home, EXPORT);
    story_suspend(world, true);
    expect(world, story_await_phase(world, "Suspended", SOON_MS), "a suspend does not wait for the upload of a copy");
    end(world);
}

CC_YIELDS static void story_copy_forked(struct sim_world *world) {
    stall_next(world, begin(world, NULL), EXPORT);
    sim_user_snapshot(world, "s" SIM_LOCAL_FORK, "Pod", "a-0", 0);
    sim_sleep(world, SOON_MS);
    expect(world, sim_fork_can_begin(world, "s" SIM_LOCAL_FORK), "a fork does not wait for a copy");
    expect(world, base_of(world, "a-0") > 0, "an interrupted copy is soon repeated");
    stall_next(world, story_host_of(world, "a-0"), EXPORT);
    sim_user_set_disruption_policy(world, "a", CC_DISRUPTION_HIBERNATE);
    sim_sleep(world, SOON_MS);
    expect(world, cc_text_equal(annotation(world, CC_KEY_LIFECYCLE_GENERATION), "2"), "an edit does not wait either");
    end(world);
}

CC_YIELDS static void story_copy_drained(struct sim_world *world) {
    struct fake_host *home = begin(world, NULL);

    stall_next(world, home, EXPORT);
    sim_user_drain(world, world->nodes[story_index_of(world, "a-0")].name);
    sim_sleep(world, 2 * SOON_MS);
    expect(world, fake_host_vm_count(home) == 0, "a drain does not wait for a copy");
    end(world);
}

CC_YIELDS static void story_copy_deleted(struct sim_world *world) {
    struct fake_host *home = begin(world, NULL);

    await_copy(world, "a-0");
    sim_sleep(world, SOON_MS);
    stall_next(world, home, EXPORT);
    sim_user_delete_set(world, "a");
    sim_sleep(world, SOON_MS);
    expect(world, !sim_set(world, "a") && fake_host_vm_count(home) == 0, "a deletion does not wait for a copy");
    story_settle(world); /* whose invariant (d) finds a base that has outlived its set */
}

/* One host has both guests. The other's hibernate takes a while, and a copy is due meanwhile. */
CC_YIELDS static void story_copy_busy_host(struct sim_world *world) {
    struct fake_host *home = begin(world, NULL);

    await_copy(world, "a-0");
    sim_sleep(world, INTERVAL_MS / 4);
    sim_ledger_add_set(world, "b");
    sim_user_create_set(world, "b", &(struct sim_set_spec){.image = STORY_IMAGE, .policy = "never"});
    sim_sleep(world, INTERVAL_MS / 2);
    fake_host_set_latency(home, "vm hibernate", INTERVAL_MS + INTERVAL_MS / 4);
    sim_user_patch_set(world, "b", "{'spec':{'suspend':true}}");
    sim_sleep(world, INTERVAL_MS / 4 + 2 * SOON_MS + SOON_MS / 2);
    expect(world, fake_host_calls(home, SAVE) == 1, "a copy waits while the host is busy");
    expect(world, await_copy(world, "a-0") < INTERVAL_MS / 4, "a late copy completes on a busy host");
    fake_host_set_latency(home, "vm hibernate", 0);
    end(world);
}

/* The guest's disk has 100 GiB, so the copy claims 200 GiB of the 1,000. */
CC_YIELDS static void story_copy_space(struct sim_world *world) {
    const int64_t gib = INT64_C(1) << 30;
    struct fake_host *home = sim_watch_host(world, 0);

    begin(world, NULL);
    struct fake_vm *vm = fake_vm_find(home, sim_ledger_of_pod(world, "a-0")->name);

    if (vm)
        vm->disk_bytes = 100 * gib;
    home->free_bytes = 150 * gib;
    sim_sleep(world, 2 * INTERVAL_MS);
    expect(world, fake_host_calls(home, SAVE) == 0, "a copy that does not fit is not begun");
    expect(world, cc_text_contains(annotation(world, CC_KEY_COPY_OVERDUE), "no space"), "the pod names that cause");
    home->free_bytes = 1000 * gib;
    stall_next(world, home, SAVE);
    home->free_bytes = 200 * gib;
    sim_ledger_add_set(world, "b");
    sim_user_create_set(world, "b", &(struct sim_set_spec){.image = STORY_IMAGE, .policy = "never"});
    sim_sleep(world, SOON_MS);
    expect(world, fake_host_vm_count(home) == 2, "a new guest takes the space of a copy");
    home->free_bytes = 1000 * gib;
    await_copy(world, "a-0");
    end(world);
}

CC_YIELDS static void edit_for(struct sim_world *world, int64_t duration_ms) {
    for (int64_t ms = 0; ms < duration_ms && !world->is_failed; ms += EDIT_MS) {
        char *patch cc_cleanup(cc_free_p) =
            cc_xasprintf("{'spec':{'podMetadata':{'annotations':{'example.com/n':'%lld'}}}}", (long long)ms);

        sim_user_patch_set(world, "a", patch);
        sim_sleep(world, EDIT_MS);
    }
}

CC_YIELDS static void story_copy_edited(struct sim_world *world) {
    struct fake_host *home = begin(world, NULL);

    stall_next(world, home, EXPORT);
    fake_host_set_latency(home, EXPORT, SOON_MS);
    edit_for(world, INTERVAL_MS / 8);
    expect(world, fake_host_calls(home, SAVE) <= 3, "interrupted attempts back off");
    edit_for(world, INTERVAL_MS / 4);
    expect(world, base_of(world, "a-0") > 0, "the edits wait for a late copy");
    fake_host_set_latency(home, EXPORT, 0);
    end(world);
}

/* Leaves a late copy that hangs, and for which a fork and an edit wait. */
CC_YIELDS static struct fake_host *stall_late_copy(struct sim_world *world) {
    struct fake_host *home = begin(world, NULL);

    stall_next(world, home, EXPORT);
    fake_host_set_latency(home, EXPORT, STALL_MS);
    edit_for(world, INTERVAL_MS / 3);
    fake_host_set_latency(home, EXPORT, 0);
    size_t saves = fake_host_calls(home, SAVE);

    sim_user_snapshot(world, "s" SIM_LOCAL_FORK, "Pod", "a-0", 0);
    sim_sleep(world, SOON_MS);
    expect(world, fake_host_calls(home, SAVE) == saves, "a fork waits for a late copy");
    return home;
}

CC_YIELDS static void story_late_copy_forked(struct sim_world *world) {
    stall_late_copy(world);
    sim_sleep(world, INTERVAL_MS / 2 + SOON_MS);
    expect(world, sim_fork_can_begin(world, "s" SIM_LOCAL_FORK), "a fork waits only a minute for this copy");
    await_copy(world, "a-0");
    end(world);
}

/* The copy takes longer than an edit waits for one that hangs, but none of its steps does. */
CC_YIELDS static void story_slow_copy_edited(struct sim_world *world) {
    struct fake_host *home = begin(world, NULL);

    fake_host_set_latency(home, SAVE, INTERVAL_MS / 3);
    fake_host_set_latency(home, EXPORT, INTERVAL_MS / 3);
    edit_for(world, 3 * INTERVAL_MS);
    expect(world, base_of(world, "a-0") > 0, "the edits wait for a late copy that makes progress");
    fake_host_set_latency(home, SAVE, 0);
    fake_host_set_latency(home, EXPORT, 0);
    end(world);
}

CC_YIELDS static void story_late_copy_suspended(struct sim_world *world) {
    stall_late_copy(world);
    story_suspend(world, true);
    expect(world, story_await_phase(world, "Suspended", SOON_MS), "a suspend does not wait for a late copy");
    end(world);
}

CC_YIELDS static void story_late_copy_drained(struct sim_world *world) {
    const struct fake_host *home = stall_late_copy(world);

    sim_user_drain(world, world->nodes[story_index_of(world, "a-0")].name);
    sim_sleep(world, 2 * SOON_MS);
    expect(world, fake_host_vm_count(home) == 0, "a drain does not wait for a late copy");
    end(world);
}

CC_YIELDS static void story_late_copy_deleted(struct sim_world *world) {
    const struct fake_host *home = stall_late_copy(world);

    sim_user_delete_set(world, "a");
    sim_sleep(world, SOON_MS);
    expect(world, fake_host_vm_count(home) == 0, "a deletion does not wait for a late copy");
    sim_user_delete_snapshot(world, "s" SIM_LOCAL_FORK);
    story_settle(world);
}

/* --- a base of another cluster ------------------------------------------------------------------------------------ */

static void give_base_away(struct sim_world *world, const char *vm_name, const char *tag) {
    const char *digest = cc_memory_registry_tag(world->store, vm_name, tag);

    if (!digest)
        return;
    json_t *manifest cc_cleanup(cc_json_decref_p) =
        json_loads(cc_memory_registry_manifest(world->store, vm_name, digest, NULL), 0, NULL);

    cc_json_set_text(json_object_get(manifest, "annotations"), CC_ANNOTATION_OWNER_CLUSTER, "earlier");
    char *text cc_cleanup(cc_free_p) = cc_json_dump(manifest);

    cc_memory_registry_put_tag(world->store, vm_name, tag, text);
}

/* Returns whether the pod then shows a state of its new VM. */
CC_YIELDS static bool resume_with_state(struct sim_world *world) {
    story_suspend(world, true);
    story_settle(world);
    story_suspend(world, false);
    story_settle(world);
    return cc_text_contains(annotation(world, CC_KEY_LAST_COPY), annotation(world, CC_KEY_VM_ID));
}

CC_YIELDS static void story_copy_foreign_base(struct sim_world *world) {
    const struct fake_host *home = begin(world, NULL);
    const char *vm_name = sim_ledger_of_pod(world, "a-0")->name, *remedy = CC_KEY_ADOPT_SNAPSHOTS "=earlier";

    await_copy(world, "a-0");
    sim_sleep(world, SOON_MS);
    give_base_away(world, vm_name, CC_TAG_BASE);
    sim_sleep(world, 2 * INTERVAL_MS);
    expect(world, fake_host_calls(home, SAVE) == 1, "the guest is not saved for a copy that cannot be written");
    expect(world, cc_text_contains(annotation(world, CC_KEY_COPY_OVERDUE), remedy), "the pod names the remedy");
    expect(world, resume_with_state(world), "the snapshot is a state under the operator's tag");
    give_base_away(world, vm_name, CC_TAG_RESUMED_BASE);
    expect(world, !resume_with_state(world), "a snapshot that has become no base is no state");
    expect(world, cc_text_contains(annotation(world, CC_KEY_COPY_OVERDUE), remedy), "the resumed guest is overdue");
    sim_user_patch_set(world, "a", "{'metadata':{'annotations':{'" CC_KEY_ADOPT_SNAPSHOTS "':'earlier'}}}");
    expect(world, await_copy(world, "a-0") < INTERVAL_MS / 2, "the remedy soon leads to a copy");
    end(world);
}

/* --- guests that are older than their copies ---------------------------------------------------------------------- */

CC_YIELDS static void story_copy_upgraded(struct sim_world *world) {
    struct fake_host *home = begin(world, NULL);

    home->has_drafts = false;
    sim_sleep(world, 2 * INTERVAL_MS);
    home->has_drafts = true;
    fake_host_set_latency(home, EXPORT, 2 * SOON_MS);
    sim_sleep(world, SOON_MS);
    expect(world, cc_text_equal(annotation(world, CC_KEY_COPY_OVERDUE), CC_COPY_CAUSE_BACKLOG), "no failure is named");
    world->nodes[story_index_of(world, "a-0")].is_unpushed = true;
    fake_host_set_latency(home, EXPORT, 0);
    sim_sleep(world, INTERVAL_MS / 2);
    const char *cause = annotation(world, CC_KEY_COPY_OVERDUE);

    expect(world, *cause && !cc_text_equal(cause, CC_COPY_CAUSE_BACKLOG), "a failure replaces that cause");
    world->nodes[story_index_of(world, "a-0")].is_unpushed = false;
    await_copy(world, "a-0");
    end(world);
}

/* The first restart comes before the claim is written to the pod, and the second one after that. */
CC_YIELDS static void story_copy_claimed(struct sim_world *world) {
    turn_on(world);
    sim_user_apply_pool(world, "'replicas':1");
    story_settle(world);
    sim_sleep(world, 2 * INTERVAL_MS);
    sim_user_claim(world, 0, SIM_BRINGS_NOTHING);
    sim_sleep(world, SOON_MS / 2);
    sim_daemon_kill(&world->nodes[0], "after a claim");
    sim_sleep(world, INTERVAL_MS / 2);
    sim_daemon_kill(&world->nodes[0], "before the first copy");
    sim_sleep(world, INTERVAL_MS / 3);
    expect(world, fake_host_calls(world->hosts[0], SAVE) == 0, "a guest that was claimed lately is not copied");
    sim_sleep(world, INTERVAL_MS / 3);
    expect(world, fake_host_calls(world->hosts[0], SAVE) == 1, "restarts do not put off its first copy");
    sim_copies_end(world);
    sim_user_delete_pool(world);
    sim_user_delete_claim(world, 0);
    story_settle(world);
}

SIM_SCENARIOS = {
    {"v3-copies-failover", "a guest that was never paused resumes its periodic copy", 2, story_copy_failover},
    {"v3-encrypted-copies-failover", "the same with encryption", 2, story_copy_failover},
    {"v3-copies-cut-off", "the host is lost during a copy, and the previous one resumes", 2, story_copy_cut_off},
    {"v3-copies-restart", "restarts of the agent neither repeat nor miss a copy", 1, story_copy_restart},
    {"v3-copies-overdue", "copies fail until they are overdue, and recover", 1, story_copy_overdue},
    {"v3-copies-damaged", "the daily read-back finds damage, and that copy is whole", 2, story_copy_damaged},
    {"v3-copies-shared-damage", "a pack is read back in each repository that has it", 1, story_shared_pack_damaged},
    {"v3-copies-skipped", "some guests get no copy", 1, story_copy_skipped},
    {"v3-copies-suspended", "a suspend interrupts a copy", 1, story_copy_suspended},
    {"v3-copies-forked", "a fork and an edit interrupt a copy", 1, story_copy_forked},
    {"v3-copies-drained", "a drain interrupts a copy", 2, story_copy_drained},
    {"v3-copies-deleted", "a deletion interrupts a copy, and takes the last one along", 1, story_copy_deleted},
    {"v3-copies-busy-host", "a copy gives way to the hibernate of another guest", 1, story_copy_busy_host},
    {"v3-copies-space", "a copy follows the rule for space, and gives its space up", 1, story_copy_space},
    {"v3-copies-edited", "a set is edited more often than its copy takes", 1, story_copy_edited},
    {"v3-copies-late-suspended", "a fork waits for a late copy, and a suspend does not", 1, story_late_copy_suspended},
    {"v3-copies-late-forked", "the fork's wait has a limit, and the guest is copied later", 1, story_late_copy_forked},
    {"v3-copies-slow-edited", "a slow copy completes while its set is edited", 1, story_slow_copy_edited},
    {"v3-copies-late-drained", "nor does a drain", 2, story_late_copy_drained},
    {"v3-copies-late-deleted", "nor does a deletion", 1, story_late_copy_deleted},
    {"v3-copies-foreign-base", "an earlier cluster has left a base under the name", 1, story_copy_foreign_base},
    {"v3-copies-upgraded", "an old guest is overdue before its first copy", 1, story_copy_upgraded},
    {"pool-copies-claimed", "the agent restarts after the claim of an old guest", 1, story_copy_claimed},
};
