/* Stories of what a daemon finds when it looks: guests that went down, half-made VMs, copies of an earlier sleep. */
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"
#include "oci/reference.h"
#include "scenarios.h"
#include "support/node/fake_host_internal.h"

#define AWAY_MS 8000
#define WORK_MS 20000 /* long enough for every guest to have worked */
#define SAVE_MS 3000
#define MINUTE_MS 60000
#define LONGER_THAN_TRIED_MS (6 * MINUTE_MS) /* a node gives up a VM that does not start after five */

static const struct fake_fault fails = {.kind = FAKE_FAIL};

CC_YIELDS static void alone(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.replicas = 0});
}

CC_YIELDS static void fall_asleep(struct sim_world *world) {
    story_suspend(world, true);
    story_settle(world);
}

CC_YIELDS static void wake(struct sim_world *world) {
    story_suspend(world, false);
    story_settle(world);
}

static void send_away(struct sim_world *world, const char *pod) {
    struct sim_daemon *node = &world->nodes[story_index_of(world, pod)];

    node->restart_ms = AWAY_MS;
    sim_daemon_kill(node, "to be away");
}

/* A copy, for expect_pod. */
static char *uid_of_main(const struct sim_world *world) {
    return cc_xstrdup(cc_text_or(cc_json_text(cc_json_member(sim_pod(world, "a-0"), "metadata"), "uid"), ""));
}

static void expect_pod(struct sim_world *world, const char *uid) {
    char *now cc_cleanup(cc_free_p) = uid_of_main(world);

    if (world->options->crash_call == 0 && !cc_text_equal(uid, now))
        sim_violation(world, "h", "pod a-0 was given up for nothing that its vm did");
}

/* Without a registry the snapshot of an earlier sleep stays where it is. A guest that went down since is started and
 * saved anew: it is none whose remove was cut off. */
void story_down_beside_old_copy(struct sim_world *world) {
    world->has_registry = false;
    sim_daemon_kill(&world->operators[0], "to lose its registry");
    for (size_t i = 0; i < world->node_count; i++)
        sim_daemon_kill(&world->nodes[i], "to lose its registry");
    alone(world);
    fall_asleep(world);
    wake(world);
    sim_sleep(world, WORK_MS);
    struct fake_host *host = story_host_of(world, "a-0");
    const char *vm_name = sim_ledger_of_pod(world, "a-0")->name;
    send_away(world, "a-0");
    if (fake_host_has_vm(host, vm_name))
        fake_host_set_vm_state(host, vm_name, "stopped", false); /* its disk is whole: nothing may be lost */
    fall_asleep(world);
    wake(world);
    story_delete_set(world);
}

/* A tag of an earlier sleep is left over, and the VM vanishes: that it sleeps now would be a lie. Only a
 * failover, which reports the loss, may take that tag for a new pod. */
void story_gone_beside_old_tag(struct sim_world *world) {
    alone(world);
    struct sim_vm *vm = sim_ledger_of_pod(world, "a-0");
    fall_asleep(world);
    char *manifest cc_cleanup(cc_free_p) = story_tagged_manifest(world, vm->name);
    story_suspend(world, false);
    story_pin_away_from(world, story_node_of(world, "a-0")); /* where no copy of it is */
    story_settle(world);
    sim_sleep(world, WORK_MS);
    struct fake_host *host = story_host_of(world, "a-0");
    send_away(world, "a-0");
    if (manifest)
        cc_memory_registry_put_tag(world->store, vm->name, CC_TAG_HIBERNATE, manifest);
    sim_ledger_permit_awake(world, vm, "its VM vanished");
    if (fake_host_has_vm(host, vm->name))
        fake_host_lose_vm(host, vm->name, false);
    char *uid cc_cleanup(cc_free_p) = uid_of_main(world);
    story_suspend(world, true);
    sim_sleep(world, 3 * AWAY_MS);
    const char *state = sim_annotation(sim_pod(world, "a-0"), CC_KEY_LIFECYCLE_STATE);
    char *next_uid cc_cleanup(cc_free_p) = uid_of_main(world);
    bool has_failed_over =
        !cc_text_equal(next_uid, uid) && cc_json_path(sim_set(world, "a"), "status", "stateLosses", NULL);
    if (world->options->crash_call == 0 && !has_failed_over)
        sim_violation(world, "a", "pod a-0 is %s on what an earlier sleep left, and its VM was lost since", state);
    sim_user_delete_pod(world, "a-0");
    wake(world);
    story_delete_set(world);
}

/* An event says that a VM is gone, and nobody can say whether it is. Meanwhile it falls asleep, and then it is gone:
 * its pod sleeps, and is not given up. */
void story_exit_unknown_asleep(struct sim_world *world) {
    static const char *const pods[] = {"a-0", "a-1"};

    story_create(world, &(struct sim_set_spec){.replicas = 1});
    for (size_t i = 0; i < CC_ARRAY_LENGTH(pods) && !world->is_failed; i++) {
        struct fake_host *host = story_host_of(world, pods[i]);
        struct sim_vm *vm = sim_ledger_of_pod(world, pods[i]);
        uint64_t memory = vm->value;

        fake_host_fail_always(host, "vm inspect", fails);
        if (fake_host_has_vm(host, vm->name) && fake_host_watchers(host) > 0)
            fake_host_emit(host, VK_EVENT_DELETED, fake_vm_find(host, vm->name)->record);
        sim_sleep(world, 20000);
        /* The host answers for the save, and not after the remove. */
        size_t removes = fake_host_calls(host, "vm rm");
        fake_host_clear_faults(host);
        fake_host_set_latency(host, "vm rm", 1000);
        sim_user_hibernate(world, pods[i], "Hibernate");
        story_await_call(world, host, "vm rm", removes);
        fake_host_fail_always(host, "vm inspect", fails);
        sim_sleep(world, 5000);
        fake_host_clear_faults(host);
        fake_host_set_latency(host, "vm rm", 0);
        story_settle(world);
        sim_user_hibernate(world, pods[i], "Wake");
        story_settle(world);
        story_expect_memory(world, pods[i], memory);
    }
    story_delete_set(world);
}

/* A wake leaves a half-made VM, and the wish changes: that is no guest to be saved, started or removed. */
void story_wake_half_done(struct sim_world *world) {
    alone(world);
    uint64_t memory = story_memory(world, "a-0");

    fall_asleep(world);
    for (int i = 0; i < 2; i++) {
        world->half_creates = 1;
        story_suspend(world, false);
        sim_sleep(world, 2000);
        if (i == 1)
            story_suspend(world, true);
        story_settle(world);
        story_expect_memory(world, "a-0", memory);
        fall_asleep(world);
    }
    world->half_creates = 1;
    story_suspend(world, false);
    sim_sleep(world, 2000);
    story_delete_set(world);
}

/* The wish to sleep is taken back while its node agent is away: amid the hibernate, after one that failed, while the
 * next daemon cannot start the guest, and while it saves it again. */
void story_taken_back_away(struct sim_world *world) {
    alone(world);
    uint64_t memory = story_memory(world, "a-0");

    for (int round = 0; round < 4; round++) {
        struct fake_host *host = story_host_of(world, "a-0");
        struct sim_daemon *node = &world->nodes[story_index_of(world, "a-0")];

        fake_host_set_latency(host, "vm hibernate", SAVE_MS);
        node->is_unpushed = round == 1;
        story_suspend(world, true);
        story_await_state(world, "a-0", round == 1 ? CC_STATE_FAILED : CC_STATE_HIBERNATING);
        sim_sleep(world, 100);
        send_away(world, "a-0");
        node->is_unpushed = false;
        if (round == 2)
            fake_host_fail_always(host, "vm start", fails);
        if (round >= 2)
            sim_sleep(world, AWAY_MS + SAVE_MS / 2);
        story_suspend(world, false);
        sim_sleep(world, AWAY_MS);
        fake_host_clear_faults(host);
        fake_host_set_latency(host, "vm hibernate", 0);
        story_settle(world);
    }
    story_expect_memory(world, "a-0", memory);
    story_delete_set(world);
}

/* It gets its address only while it is being saved again: nobody may work in it then. */
void story_ready_late(struct sim_world *world) {
    alone(world);
    struct fake_host *host = story_host_of(world, "a-0");
    const char *vm_name = sim_ledger_of_pod(world, "a-0")->name;

    fall_asleep(world);
    size_t clones = fake_host_calls(host, "vm clone"), saves = fake_host_calls(host, "vm hibernate");
    fake_host_set_auto_lease(host, false);
    story_suspend(world, false);
    story_await_call(world, host, "vm clone", clones);
    sim_sleep(world, 2000);
    fake_host_set_latency(host, "snapshot export", 2 * SAVE_MS);
    story_suspend(world, true);
    story_await_call(world, host, "vm hibernate", saves);
    sim_sleep(world, 500);
    if (fake_host_has_vm(host, vm_name))
        fake_host_set_lease(host, fake_host_vm_mac(host, vm_name, 0), "10.44.9.9");
    fake_host_set_auto_lease(host, true);
    sim_sleep(world, 4 * SAVE_MS);
    fake_host_set_latency(host, "snapshot export", 0);
    story_settle(world);
    wake(world);
    story_delete_set(world);
}

static void stop_vm(struct sim_world *world, struct fake_host *host, struct sim_vm *vm) {
    sim_ledger_permit_awake(world, vm, "its VM stopped");
    if (fake_host_has_vm(host, vm->name))
        fake_host_set_vm_state(host, vm->name, "stopped", true);
}

/* It stops: it starts, and every answer says that it does not; it can neither be started nor removed for a while; and
 * it vanishes while the API server cannot be told. */
void story_exit_unanswered(struct sim_world *world) {
    alone(world);
    struct fake_host *host = story_host_of(world, "a-0");
    struct sim_vm *vm = sim_ledger_of_pod(world, "a-0");
    char *uid cc_cleanup(cc_free_p) = uid_of_main(world);

    fake_host_fail_always(host, "vm start", (struct fake_fault){.kind = FAKE_FAIL_AFTER});
    stop_vm(world, host, vm);
    sim_sleep(world, LONGER_THAN_TRIED_MS);
    fake_host_clear_faults(host);
    story_settle(world);
    expect_pod(world, uid);
    fake_host_fail_always(host, "vm start", fails);
    fake_host_fail_always(host, "vm rm", fails);
    stop_vm(world, host, vm);
    sim_sleep(world, LONGER_THAN_TRIED_MS);
    fake_host_clear_faults(host);
    story_settle(world);
    expect_pod(world, uid);
    struct sim_daemon *node = &world->nodes[story_index_of(world, "a-0")];
    node->is_cut_off = true; /* for longer than it tries at once */
    sim_ledger_permit_awake(world, vm, "its VM vanished");
    if (fake_host_has_vm(host, vm->name))
        fake_host_lose_vm(host, vm->name, true);
    sim_sleep(world, 5 * MINUTE_MS / 4);
    node->is_cut_off = false;
    story_settle(world);
    story_delete_set(world);
}

/* A node agent looks through the local snapshots whenever it starts. */
CC_YIELDS static void look_through_snapshots(struct sim_world *world) {
    world->nodes[0].restart_ms = 100;
    sim_daemon_kill(&world->nodes[0], "to look through its snapshots");
    sim_sleep(world, 3000);
}

/* The registry has forgotten the tag of a sleeper, and then it cannot be asked: of one that has released its seat, and,
 * for more than a day, of one whose pod is there. What its host has is all that is left. */
void story_reclaimed(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.releases = true});
    const struct sim_vm *vm = sim_ledger_of_pod(world, "a-0");

    for (int i = 0; i < 2; i++) {
        uint64_t memory = vm->value;
        fall_asleep(world);
        /* A seat whose pod could not be flagged has no copy left: then its tag is all there is. */
        char *manifest cc_cleanup(cc_free_p) =
            sim_ledger_local_value(world, vm->name) == memory ? story_tagged_manifest(world, vm->name) : NULL;
        if (manifest)
            cc_memory_registry_drop_tag(world->store, vm->name, CC_TAG_HIBERNATE);
        if (i == 1)
            world->clock.wall_offset_ns += 25 * 60 * MINUTE_MS * CC_NS_PER_MS;
        look_through_snapshots(world);
        world->registry_is_down = true;
        look_through_snapshots(world);
        story_suspend(world, false);
        sim_sleep(world, MINUTE_MS);
        if (manifest)
            cc_memory_registry_put_tag(world->store, vm->name, CC_TAG_HIBERNATE, manifest);
        world->registry_is_down = false;
        story_settle(world);
        story_expect_memory(world, "a-0", memory);
        if (i == 0)
            sim_user_patch_set(world, "a", "{'spec':{'hibernatePolicy':'retain'}}");
    }
    story_delete_set(world);
}

/* A main is lost, its baseline cannot be removed for a while, and another sub-agent is wanted. */
CC_YIELDS static void lose_main_beside_baseline(struct sim_world *world, bool is_unseen) {
    story_create(world, &(struct sim_set_spec){.replicas = 1});
    struct sim_vm *vm = sim_ledger_of_pod(world, "a-0");
    struct fake_host *host = story_host_of(world, "a-0");

    if (is_unseen)
        sim_daemon_kill(&world->nodes[0], "to miss the loss");
    fake_host_fail_always(host, "snapshot rm", fails);
    sim_ledger_permit_awake(world, vm, "its VM vanished");
    if (fake_host_has_vm(host, vm->name))
        fake_host_lose_vm(host, vm->name, true);
    sim_sleep(world, 10000);
    sim_user_patch_set(world, "a", "{'spec':{'agent':{'replicas':2}}}");
    sim_sleep(world, 30000);
    fake_host_clear_faults(host);
    story_settle(world);
    story_delete_set(world);
}

void story_baseline_stuck(struct sim_world *world) {
    lose_main_beside_baseline(world, false);
}

/* Without a registry the pod stays, so no deletion removes the baseline before the next guest boots. */
void story_baseline_stuck_unseen(struct sim_world *world) {
    lose_main_beside_baseline(world, true);
}

/* A remove stops half-way, and the daemon that would finish it dies before the registry has answered: the next one
 * still knows what it finds. */
void story_remove_half_done_twice(struct sim_world *world) {
    alone(world);
    uint64_t memory = story_memory(world, "a-0");
    struct sim_daemon *node = &world->nodes[story_index_of(world, "a-0")];

    world->half_removes = UINT32_MAX;
    story_suspend(world, true);
    story_await_call(world, story_host_of(world, "a-0"), "vm rm", 0);
    sim_sleep(world, 200);
    for (int i = 0; i < 2; i++) {
        node->slow_registry_ms = i == 0 ? 2 * WORK_MS : 0;
        node->restart_ms = 1000;
        sim_daemon_kill(node, "before its remove is done");
        sim_sleep(world, WORK_MS);
    }
    world->half_removes = 0;
    story_settle(world);
    wake(world);
    story_expect_memory(world, "a-0", memory);
    story_delete_set(world);
}

/* The answer of the call that woke it is lost, and it goes down before anybody looks. */
void story_wake_down(struct sim_world *world) {
    alone(world);
    uint64_t memory = story_memory(world, "a-0");
    struct fake_host *host = story_host_of(world, "a-0");
    struct sim_vm *vm = sim_ledger_of_pod(world, "a-0");

    fall_asleep(world);
    size_t clones = fake_host_calls(host, "vm clone");
    fake_host_fail_nth(host, "vm clone", 1, (struct fake_fault){.kind = FAKE_FAIL_AFTER});
    story_suspend(world, false);
    story_await_call(world, host, "vm clone", clones);
    sim_sleep(world, 1000);
    if (fake_host_has_vm(host, vm->name)) {
        sim_ledger_permit_awake(world, vm,
                                "its VM stopped"); /* what it did in that moment; the rest is expected below */
        fake_host_set_vm_state(host, vm->name, "stopped", true);
    }
    story_settle(world);
    story_expect_memory(world, "a-0", memory);
    story_delete_set(world);
}

/* It is woken by its CocoonHibernation, and its set is suspended at once. The registry has been asked to delete the tag
 * of the first sleep by then, and does so when that of the second would be there. */
void story_slow_delete(struct sim_world *world) {
    alone(world);
    uint64_t memory = story_memory(world, "a-0");
    struct sim_daemon *leader = &world->operators[0];

    sim_user_hibernate(world, "a-0", "Hibernate");
    story_settle(world);
    leader->slow_write_ms = MINUTE_MS / 2;
    sim_user_hibernate(world, "a-0", "Wake");
    sim_sleep(world, MINUTE_MS / 4);
    story_suspend(world, true);
    sim_sleep(world, MINUTE_MS);
    leader->slow_write_ms = 0;
    story_settle(world);
    story_suspend(world, false);
    story_settle(world);
    story_expect_memory(world, "a-0", memory);
    story_delete_set(world);
}

/* The API server refuses the node's writes to a new pod, and then the daemon ends. Only the next one starts its VM. */
void story_unwritten(struct sim_world *world) {
    struct fake_kube_fault refused = {
        .kind = FAKE_KUBE_STATUS, .method = "PATCH", .path = "/pods/a-0", .count = -1, .status = 500};

    fake_kube_fail(world->api, &refused);
    world->nodes[0].restart_ms = 3000;
    sim_ledger_add_set(world, "a");
    sim_user_create_set(world, "a", &(struct sim_set_spec){.image = STORY_IMAGE});
    sim_sleep(world, 5000);
    if (fake_host_vm_count(world->hosts[0]) > 0)
        sim_violation(world, "c", "a VM was started for a pod that has no lifecycle state");
    sim_daemon_kill(&world->nodes[0], "before it could write to the pod");
    fake_kube_heal(world->api);
    story_settle(world);
    story_delete_set(world);
}

/* The VM vanishes when it is saved, and the registry takes nothing yet and has a tag of an earlier sleep: that is not
 * what the guest was. */
void story_own_copy(struct sim_world *world) {
    alone(world);
    struct fake_host *host = story_host_of(world, "a-0");
    struct sim_vm *vm = sim_ledger_of_pod(world, "a-0");
    struct sim_daemon *node = &world->nodes[story_index_of(world, "a-0")];

    fall_asleep(world);
    char *manifest cc_cleanup(cc_free_p) = story_tagged_manifest(world, vm->name);
    wake(world);
    sim_sleep(world, WORK_MS);
    uint64_t memory = story_memory(world, "a-0");
    if (manifest)
        cc_memory_registry_put_tag(world->store, vm->name, CC_TAG_HIBERNATE, manifest);
    fake_host_set_latency(host, "snapshot export", WORK_MS);
    story_suspend(world, true);
    sim_sleep(world, WORK_MS / 2);
    node->is_unpushed = true;
    bool is_saved = sim_ledger_local_value(world, vm->name) >= vm->value;
    if (!is_saved)
        sim_ledger_permit_awake(world, vm, "its VM vanished");
    if (fake_host_has_vm(host, vm->name))
        fake_host_lose_vm(host, vm->name, true);
    sim_sleep(world, WORK_MS);
    fake_host_set_latency(host, "snapshot export", 0);
    node->is_unpushed = false;
    sim_sleep(world, MINUTE_MS);
    /* Whose copy it is is known to the daemon that saved it: after another fault its owner decides. */
    const char *state = sim_annotation(sim_pod(world, "a-0"), CC_KEY_LIFECYCLE_STATE);
    if (!is_saved || (world->options->crash_call > 0 && cc_text_equal(state, CC_STATE_FAILED))) {
        sim_ledger_permit(world, vm, "its owner gives it up");
        sim_user_delete_pod(world, "a-0");
        wake(world);
    } else {
        story_settle(world);
        wake(world);
        story_expect_memory(world, "a-0", memory);
    }
    story_delete_set(world);
}

/* Without a registry no guest fails over, so a node replaces a vanished VM or deletes its pod. */
CC_YIELDS static void local_exits(struct sim_world *world) {
    story_lose_registry(world);
    story_exits(world);
}

CC_YIELDS static void local_exit_unanswered(struct sim_world *world) {
    story_lose_registry(world);
    story_exit_unanswered(world);
}

CC_YIELDS static void local_baseline_stuck_unseen(struct sim_world *world) {
    story_lose_registry(world);
    story_baseline_stuck_unseen(world);
}

SIM_SCENARIOS = {
    {"local-exits", "without a registry, VMs stop and vanish", 1, local_exits},
    {"local-exit-unanswered", "without a registry, a VM vanishes while the API server is away", 1,
     local_exit_unanswered},
    {"local-baseline-stuck", "without a registry, a lost main's baseline cannot be removed", 1,
     local_baseline_stuck_unseen},
};
