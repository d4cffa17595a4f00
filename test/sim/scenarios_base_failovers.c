/* Guests that are lost with their hosts, and have a base or a CocoonSnapshot. */
#include "api/cocoonset.h"
#include "returns.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "failover_steps.h"
#include "forks.h"
#include "lost_hosts.h"
#include "meta/keys.h"
#include "meta/local_capture.h"
#include "meta/state_loss.h"
#include "oci/reference.h"
#include "reboots.h"
#include "scenarios.h"
#include "support/node/fake_host_internal.h"

#define QUIET_INTERVAL_S (720 * 3600)

/* After a move, the guest's new host is tainted. The Node of its next host is deleted before the guest is saved
 * again. */
CC_YIELDS static void base_failover(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    story_pin_away_from(world, story_node_of(world, "a-0"));
    story_settle(world);
    sim_user_patch_set(world, "a", "{'spec':{'nodeName':null}}");
    story_settle(world);
    uint64_t memory = failover_base_of(world, "a-0");

    failover_expect_resumed(world, "a-0", failover_complete(world, failover_lose_host_of(world, "a-0")), memory);
    size_t host = failover_lose_host_of(world, "a-0");

    sim_user_delete_node(world, world->nodes[host].name);
    sim_sleep(world, AWAY_MS);
    failover_expect_resumed(world, "a-0", failover_bring_back(world, host), memory);
    story_delete_set(world);
}

/* The host is lost after the pre-copy has replaced the base, and before the guest is stopped. */
CC_YIELDS static void lose_after_pre_copy(struct sim_world *world, bool drains) {
    struct fake_host *home = story_host_of(world, "a-0");
    size_t hibernates = fake_host_calls(home, "vm hibernate");
    uint64_t recorded = failover_base_of(world, "a-0");

    fake_host_set_latency(home, "vm hibernate", AWAY_MS);
    if (drains)
        sim_user_drain(world, world->nodes[story_index_of(world, "a-0")].name);
    else
        story_pin_away_from(world, story_node_of(world, "a-0"));
    story_await_call(world, home, "vm hibernate", hibernates);
    fake_host_set_latency(home, "vm hibernate", 0);
    uint64_t memory = failover_base_of(world, "a-0");

    failover_expect(world, memory > recorded, "the pre-copy has replaced the base");
    failover_expect_resumed(world, "a-0", failover_complete(world, failover_lose_host_of(world, "a-0")), memory);
}

CC_YIELDS static void base_of_pre_copy(struct sim_world *world) {
    failover_begin(world);
    lose_after_pre_copy(world, false);
    story_delete_set(world);
}

CC_YIELDS static void base_of_drain(struct sim_world *world) {
    failover_begin(world);
    lose_after_pre_copy(world, true);
    story_delete_set(world);
}

/* The move is cancelled once the base has been replaced. */
CC_YIELDS static void leave_pre_copy(struct sim_world *world) {
    struct fake_host *other = world->hosts[1 - story_index_of(world, "a-0")];
    uint64_t before = failover_base_of(world, "a-0");

    fake_host_set_latency(other, "snapshot import", AWAY_MS);
    story_pin_away_from(world, story_node_of(world, "a-0"));
    sim_sleep(world, AWAY_MS / 10);
    fake_host_set_latency(other, "snapshot import", 0);
    sim_user_patch_set(world, "a", "{'spec':{'nodeName':null}}");
    story_settle(world);
    failover_expect(world, failover_base_of(world, "a-0") > before, "the pre-copy has replaced the base");
}

/* A failover uses no pre-copy from before a reboot or a rollback. It does use the snapshot that the reboot has booted,
 * since nothing else has the guest's files. */
CC_YIELDS static void base_of_outdated_pre_copy(struct sim_world *world) {
    for (size_t i = 0; i < world->node_count; i++)
        world->hosts[i]->platform = SIM_BOOTS_DISKS;
    sim_sleep(world, AWAY_MS);
    failover_begin(world);
    leave_pre_copy(world);
    uint64_t pre_copy = failover_base_of(world, "a-0");

    sim_user_reboot(world, "a", NULL);
    story_settle(world);
    uint64_t memory = failover_base_of(world, "a-0");

    failover_expect(world, memory > pre_copy, "the reboot has replaced the base");
    failover_expect_resumed(world, "a-0", failover_complete(world, failover_lose_host_of(world, "a-0")), memory);
    failover_hibernate_and_resume(world);
    memory = failover_capture(world, "s");
    leave_pre_copy(world);
    sim_user_restore(world, "a", "s");
    story_settle(world);
    failover_expect_resumed(world, "a-0", failover_complete(world, failover_lose_host_of(world, "a-0")), memory);
    sim_user_delete_snapshot(world, "s");
    story_delete_set(world);
}

/* By the host's clock, the pre-copy is an hour older than the snapshot that it follows. */
CC_YIELDS static void clock_set_back(struct sim_world *world) {
    failover_begin(world);
    failover_capture(world, "s");
    world->clock.wall_offset_ns -= 3600 * CC_NS_PER_S;
    lose_after_pre_copy(world, false);
    sim_user_delete_snapshot(world, "s");
    story_delete_set(world);
}

CC_YIELDS static void base_of_each_guest(struct sim_world *world) {
    static const char *const pods[] = {"a-0", "a-1", "a-tb"};
    uint64_t memory[CC_ARRAY_LENGTH(pods)];

    sim_sleep(world, 5000); /* until the Nodes are registered */
    sim_user_cordon(world, world->nodes[1].name, true);
    story_create(world, &(struct sim_set_spec){.replicas = 1, .has_toolbox = true, .policy = "never"});
    sim_user_cordon(world, world->nodes[1].name, false);
    failover_hibernate_and_resume(world);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(pods); i++)
        memory[i] = failover_base_of(world, pods[i]);
    size_t host = failover_complete(world, failover_lose_host_of(world, "a-0"));

    for (size_t i = 0; i < CC_ARRAY_LENGTH(pods); i++)
        failover_expect_resumed(world, pods[i], host, memory[i]);
    story_delete_set(world);
}

/* Users delete the pods of guests whose hosts are down, so no node can delete their bases. The second guest's Node is
 * not tainted, and only stops responding. */
CC_YIELDS static void base_given_up(struct sim_world *world) {
    failover_begin(world);
    size_t host = failover_lose_host_of(world, "a-0");

    sim_user_delete_pod(world, "a-0");
    failover_expect_fresh(world, "a-0", failover_complete(world, host));
    /* The base is now that of an earlier guest. */
    failover_expect_fresh(world, "a-0", failover_complete(world, failover_lose_host_of(world, "a-0")));
    failover_hibernate_and_resume(world);
    host = failover_lose_host_of(world, "a-0");
    sim_sleep(world, AWAY_MS);
    sim_user_force_pod(world, "a-0");
    sim_sleep(world, AWAY_MS);
    failover_bring_back(world, host);
    failover_expect(world, sim_ledger_of_pod(world, "a-0")->lineage.is_fresh,
                    "a pod that a user has deleted boots fresh");
    story_delete_set(world);
}

CC_YIELDS static void reboot(struct sim_world *world) {
    sim_cut_power(&world->nodes[story_index_of(world, "a-0")]);
    sim_sleep(world, AWAY_MS);
    story_settle(world);
}

/* A cold boot keeps the guest's files, so its earlier states still count. */
CC_YIELDS static void base_after_reboot(struct sim_world *world) {
    failover_begin(world);
    uint64_t memory = failover_base_of(world, "a-0");

    reboot(world);
    failover_expect_resumed(world, "a-0", failover_complete(world, failover_lose_host_of(world, "a-0")), memory);
    reboot(world);
    failover_hibernate_and_resume(world);
    memory = failover_base_of(world, "a-0");
    failover_expect_resumed(world, "a-0", failover_complete(world, failover_lose_host_of(world, "a-0")), memory);
    story_delete_set(world);
}

/* A guest fails over to the state of its rollback. If a late write then gives its base the state that a rollback has
 * replaced, the guest must not resume that. */
CC_YIELDS static void base_of_other_state(struct sim_world *world) {
    failover_begin(world);
    uint64_t memory = failover_capture(world, "s");

    sim_user_restore(world, "a", "s");
    story_settle(world);
    failover_expect_resumed(world, "a-0", failover_complete(world, failover_lose_host_of(world, "a-0")), memory);
    failover_capture(world, "t");
    failover_capture(world, "u");
    char *replaced cc_cleanup(cc_free_p) = cc_xstrdup(failover_base_manifest(world));

    sim_user_restore(world, "a", "t");
    story_settle(world);
    if (*replaced)
        cc_memory_registry_put_tag(world->store, failover_name_of(world, "a-0"), CC_TAG_BASE, replaced);
    failover_expect_fresh(world, "a-0", failover_complete(world, failover_lose_host_of(world, "a-0")));
    failover_expect(
        world, cc_text_equal(sim_condition(sim_set(world, "a"), "Restored", "reason"), CC_RESTORE_REASON_STATE_LOST),
        "the rollback no longer shows as restored");
    story_delete_set(world);
}

/* The first checkpoint of the resumed VM is deleted, which leaves one from before the hibernate. */
CC_YIELDS static void base_or_checkpoint(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    sim_user_checkpoints(world, "a", QUIET_INTERVAL_S, 3);
    story_await_checkpoint(world, 1);
    failover_hibernate_and_resume(world);
    uint64_t memory = failover_base_of(world, "a-0");
    size_t host = failover_lose_host_of(world, "a-0");

    sim_sleep(world, AWAY_MS);
    sim_user_delete_snapshot(world, "a-0-checkpoint-2");
    failover_expect_resumed(world, "a-0", failover_complete(world, host), memory);
    /* This VM's own checkpoint is at least as new as its base. */
    failover_expect_loss(world, "a-0", failover_complete(world, failover_lose_host_of(world, "a-0")),
                         CC_LOSS_CHECKPOINT, "seconds old");
    story_delete_set(world);
}

static bool says_restored(const struct sim_world *world, const char *reason, const char *status) {
    const json_t *set = sim_set(world, "b"), *origin = cc_json_path(set, "status", "fromSnapshot", NULL);

    return cc_text_equal(cc_json_text(origin, "phase"), CC_RESTORE_COMPLETED) &&
           cc_text_equal(cc_json_text(origin, "reason"), reason) &&
           cc_text_equal(sim_condition(set, "Restored", "status"), status);
}

/* A fork's base is the copy that it started from. */
CC_YIELDS static void base_of_fork(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    sim_user_snapshot(world, "s", "CocoonSet", "a", 0);
    story_settle(world);
    sim_ledger_add_set(world, "b");
    sim_user_create_set(world, "b",
                        &(struct sim_set_spec){.image = STORY_IMAGE, .policy = "never", .more = "'fromSnapshot':'s',"});
    story_settle(world);
    sim_user_delete_snapshot(world, "s");
    story_delete_set(world);
    uint64_t memory = failover_base_of(world, "b-0");

    failover_expect_resumed(world, "b-0", failover_complete(world, failover_lose_host_of(world, "b-0")), memory);
    failover_expect(world, says_restored(world, "Restored", "True"), "the fork is still restored");
    cc_memory_registry_drop_tag(world->store, failover_name_of(world, "b-0"), CC_TAG_BASE);
    failover_expect_fresh(world, "b-0", failover_complete(world, failover_lose_host_of(world, "b-0")));
    failover_expect(world, says_restored(world, CC_RESTORE_REASON_STATE_LOST, "False"), "the fork has lost its state");
    sim_user_delete_set(world, "b");
    story_settle(world);
}

CC_YIELDS static int delete_amid_copy(void *world, enum cc_registry_op op, const char *repository CC_UNUSED,
                                      const char *reference, struct cc_err *err) {
    if (op != CC_REGISTRY_PUT_MANIFEST || !cc_text_equal(reference, CC_TAG_HIBERNATE) || !sim_snapshot(world, "t"))
        return 0;
    sim_user_delete_snapshot(world, "t");
    return cc_sleep_ms(5000, err);
}

/* The first host is only partitioned. The snapshot that the second failover uses is deleted while it is copied. */
CC_YIELDS static void capture_failover(struct sim_world *world) {
    failover_begin(world);
    failover_capture(world, "z");
    uint64_t memory = failover_capture(world, "s");
    size_t host = story_index_of(world, "a-0");

    world->nodes[host].is_cut_off = true;
    sim_user_delete_node(world, world->nodes[host].name);
    sim_sleep(world, AWAY_MS);
    world->nodes[host].is_cut_off = false;
    sim_sleep(world, AWAY_MS);
    story_settle(world);
    failover_expect_capture(world, host, "s", memory);
    json_t *kept cc_cleanup(cc_json_decref_p) = sim_snapshots(world);

    failover_expect(world, json_array_size(kept) == 3, "the user's snapshots stay, and the old VM is kept");
    for (size_t i = 0; i < json_array_size(kept); i++)
        failover_expect(world, !cc_json_path(json_array_get(kept, i), "spec", "ttlSecondsAfterFinished", NULL),
                        "none expires");
    memory = failover_capture(world, "t");
    host = failover_lose_host_of(world, "a-0");
    cc_memory_registry_set_hook(world->store, delete_amid_copy, world);
    failover_taint(world, host);
    cc_memory_registry_set_hook(world->store, NULL, NULL);
    failover_expect(world, !sim_snapshot(world, "t"), "the snapshot has been deleted");
    failover_expect_capture(world, failover_bring_back(world, host), "t", memory);
    /* The copy has become the base. */
    failover_expect_resumed(world, "a-0", failover_complete(world, failover_lose_host_of(world, "a-0")), memory);
    story_delete_set(world);
}

CC_YIELDS static void capture_or_checkpoint(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    failover_capture(world, "s");
    sim_user_checkpoints(world, "a", QUIET_INTERVAL_S, 3);
    story_await_checkpoint(world, 1);
    failover_expect_loss(world, "a-0", failover_complete(world, failover_lose_host_of(world, "a-0")),
                         CC_LOSS_CHECKPOINT, "seconds old");
    uint64_t memory = failover_capture(world, "t");

    failover_expect_capture(world, failover_complete(world, failover_lose_host_of(world, "a-0")), "t", memory);
    /* The newest snapshot is deleted and the base is gone, so the failover uses the one before it. */
    memory = failover_capture(world, "u");
    failover_capture(world, "v");
    size_t host = failover_lose_host_of(world, "a-0");

    sim_user_delete_snapshot(world, "v");
    cc_memory_registry_drop_tag(world->store, failover_name_of(world, "a-0"), CC_TAG_BASE);
    failover_expect_capture(world, failover_complete(world, host), "u", memory);
    story_delete_set(world);
}

/* These guests have never been hibernated. */
CC_YIELDS static void capture_given_up(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    failover_capture(world, "s");
    size_t host = failover_lose_host_of(world, "a-0");

    sim_user_delete_pod(world, "a-0");
    failover_expect_fresh(world, "a-0", failover_complete(world, host));
    uint64_t memory = failover_capture(world, "t");

    reboot(world);
    failover_expect_capture(world, failover_complete(world, failover_lose_host_of(world, "a-0")), "t", memory);
    reboot(world);
    memory = failover_capture(world, "u");
    failover_expect_capture(world, failover_complete(world, failover_lose_host_of(world, "a-0")), "u", memory);
    story_delete_set(world);
}

/* The guest has never been hibernated. */
CC_YIELDS static void first_drain(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    lose_after_pre_copy(world, true);
    story_delete_set(world);
}

/* The CocoonSnapshot and the later pre-copy have the same position. */
CC_YIELDS static void pre_copy_after_capture(struct sim_world *world) {
    failover_begin(world);
    failover_capture(world, "s");
    lose_after_pre_copy(world, true);
    sim_user_delete_snapshot(world, "s");
    story_delete_set(world);
}

/* A fork to another host uploads such a capture, and its client then deletes the CocoonSnapshot. */
CC_YIELDS static void deleted_capture(struct sim_world *world) {
    failover_begin(world);
    uint64_t memory = failover_capture(world, "s");

    sim_user_delete_snapshot(world, "s");
    story_settle(world);
    failover_expect_resumed(world, "a-0", failover_complete(world, failover_lose_host_of(world, "a-0")), memory);
    story_delete_set(world);
}

/* Nothing of such a fork is in the registry before its first pre-copy. */
CC_YIELDS static void local_fork(struct sim_world *world) {
    sim_ledger_add_set(world, "b");
    sim_user_create_set(world, "b", &(struct sim_set_spec){.image = STORY_IMAGE, .policy = "never"});
    story_settle(world);
    sim_user_snapshot(world, "s" SIM_LOCAL_FORK, "Pod", "b-0", 0);
    for (int64_t ms = 0; ms < AWAY_MS && !sim_fork_can_begin(world, "s" SIM_LOCAL_FORK); ms += POLL_MS)
        sim_sleep(world, POLL_MS);
    story_create(world, &(struct sim_set_spec){.policy = "never", .more = "'fromSnapshot':'s" SIM_LOCAL_FORK "',"});
    failover_expect(world, *sim_annotation(sim_pod(world, "a-0"), CC_KEY_FROM_CAPTURE), "the fork is local");
    sim_user_delete_snapshot(world, "s" SIM_LOCAL_FORK);
    sim_user_delete_set(world, "b");
    story_settle(world);
    lose_after_pre_copy(world, true);
    story_delete_set(world);
}

/* The base is that of a guest whose pod a user has deleted. Later the base of a deleted set is left behind for the next
 * set of that name. */
CC_YIELDS static void other_guest(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    failover_leave_base(world);
    size_t host = failover_lose_host_of(world, "a-0");

    sim_user_delete_pod(world, "a-0");
    failover_expect_fresh(world, "a-0", failover_complete(world, host));
    failover_expect_fresh(world, "a-0", failover_complete(world, failover_lose_host_of(world, "a-0")));
    story_delete_set(world);
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    failover_leave_base(world);
    char *left cc_cleanup(cc_free_p) = cc_xstrdup(failover_base_manifest(world));

    story_delete_set(world);
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    if (*left)
        cc_memory_registry_put_tag(world->store, failover_name_of(world, "a-0"), CC_TAG_BASE, left);
    failover_expect_fresh(world, "a-0", failover_complete(world, failover_lose_host_of(world, "a-0")));
    story_delete_set(world);
}

CC_YIELDS static int refuse_base(void *ctx CC_UNUSED, enum cc_registry_op op, const char *repository CC_UNUSED,
                                 const char *reference, struct cc_err *err) {
    return op == CC_REGISTRY_PUT_MANIFEST && cc_text_starts_with(reference, CC_TAG_BASE)
               ? cc_err_set(err, CC_UNAVAILABLE, "503")
               : 0;
}

/* The guest resumes while the registry refuses its base, and is lost after the registry has recovered. */
CC_YIELDS static void resume_without_base(struct sim_world *world) {
    uint64_t memory = sim_ledger_tag_value(world, failover_name_of(world, "a-0"));

    story_suspend(world, false);
    sim_sleep(world, AWAY_MS / 10);
    failover_expect(world, sim_ledger_tag_value(world, failover_name_of(world, "a-0")) == memory,
                    "the guest's last state stays");
    cc_memory_registry_set_hook(world->store, NULL, NULL);
    sim_sleep(world, AWAY_MS);
    story_settle(world);
    failover_expect(world, sim_ledger_tag_value(world, failover_name_of(world, "a-0")) == 0, "the snapshot is deleted");
    failover_expect_resumed(world, "a-0", failover_complete(world, failover_lose_host_of(world, "a-0")), memory);
}

CC_YIELDS static void unwritten_base(struct sim_world *world) {
    failover_begin(world);
    cc_memory_registry_set_hook(world->store, refuse_base, NULL);
    story_suspend(world, true);
    story_settle(world);
    resume_without_base(world);
    failover_capture(world, "s");
    story_suspend(world, true);
    story_settle(world);
    cc_memory_registry_set_hook(world->store, refuse_base, NULL);
    sim_user_restore(world, "a", "s");
    story_settle(world);
    resume_without_base(world);
    sim_user_delete_snapshot(world, "s");
    story_delete_set(world);
}

/* The VM vanishes while only :hibernate has the snapshot that it had resumed, so its next pod resumes that again. */
CC_YIELDS static void leftover_tag(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    story_suspend(world, true);
    story_settle(world);
    char *left cc_cleanup(cc_free_p) = story_tagged_manifest(world, failover_name_of(world, "a-0"));
    uint64_t memory = sim_ledger_tag_value(world, failover_name_of(world, "a-0"));

    story_suspend(world, false);
    story_settle(world);
    if (!cc_text_is_empty(left))
        cc_memory_registry_put_tag(world->store, failover_name_of(world, "a-0"), CC_TAG_HIBERNATE, left);
    cc_memory_registry_drop_tag(world->store, failover_name_of(world, "a-0"), CC_TAG_BASE);
    cc_memory_registry_drop_tag(world->store, failover_name_of(world, "a-0"), CC_TAG_RESUMED_BASE);
    sim_ledger_permit_awake(world, sim_ledger_of_pod(world, "a-0"), "its VM vanished");
    if (fake_host_has_vm(story_host_of(world, "a-0"), failover_name_of(world, "a-0")))
        fake_host_lose_vm(story_host_of(world, "a-0"), failover_name_of(world, "a-0"), true);
    sim_sleep(world, AWAY_MS);
    story_settle(world);
    failover_expect_resumed(world, "a-0", failover_complete(world, failover_lose_host_of(world, "a-0")), memory);
    story_delete_set(world);
}

CC_YIELDS static void suspend_without_base(struct sim_world *world) {
    failover_begin(world);
    cc_memory_registry_set_hook(world->store, refuse_base, NULL);
    story_suspend(world, true);
    story_settle(world);
}

/* Holds up the first write of a base, and counts all of them in *ctx. */
CC_YIELDS static int hold_base(void *ctx, enum cc_registry_op op, const char *repository CC_UNUSED,
                               const char *reference, struct cc_err *err) {
    unsigned *writes = ctx;

    if (op != CC_REGISTRY_PUT_MANIFEST || !cc_text_starts_with(reference, CC_TAG_BASE) || ++*writes > 1)
        return 0;
    return cc_sleep_ms(SLOW_WRITE_MS, err);
}

/* The operator's write of the resumed snapshot is slow, and a capture replaces the base meanwhile. */
CC_YIELDS static void overtaken_base(struct sim_world *world) {
    unsigned writes = 0;

    suspend_without_base(world);
    uint64_t resumed = sim_ledger_tag_value(world, failover_name_of(world, "a-0"));

    cc_memory_registry_set_hook(world->store, hold_base, &writes);
    story_suspend(world, false);
    for (int64_t ms = 0; ms < AWAY_MS && writes == 0; ms += POLL_MS)
        sim_sleep(world, POLL_MS);
    sim_sleep(world, SLOW_WRITE_MS * 4 / 5); /* the guest works */
    uint64_t memory = failover_capture(world, "s");

    cc_memory_registry_set_hook(world->store, NULL, NULL);
    failover_expect(world, writes > 1 && memory > resumed && failover_base_of(world, "a-0") == memory,
                    "the base has the newer state");
    sim_user_delete_snapshot(world, "s");
    story_settle(world);
    failover_expect_resumed(world, "a-0", failover_complete(world, failover_lose_host_of(world, "a-0")), memory);
    story_delete_set(world);
}

CC_YIELDS static void refused_base(struct sim_world *world) {
    suspend_without_base(world);
    story_suspend(world, false);
    sim_sleep(world, 4 * AWAY_MS);
    failover_expect(world, sim_ledger_tag_value(world, failover_name_of(world, "a-0")) == 0,
                    "the resume has been completed");
    cc_memory_registry_set_hook(world->store, NULL, NULL);
    story_settle(world);
    story_delete_set(world);
}

SIM_SCENARIOS = {
    {"v3-base-failover", "a guest that has moved is lost twice, without checkpoints", 2, base_failover},
    {"v3-base-of-pre-copy", "a guest is lost between its pre-copy and its stop", 2, base_of_pre_copy},
    {"v3-base-of-drain", "the same in a drain", 2, base_of_drain},
    {"v3-draft-outdated-base", "a guest is lost after a reboot or rollback that followed its pre-copy", 2,
     base_of_outdated_pre_copy},
    {"v3-base-clock-set-back", "the host's clock is set back between a snapshot and a pre-copy", 2, clock_set_back},
    {"v3-encrypted-base-failover", "a main, a sub-agent and a toolbox fail over", 2, base_of_each_guest},
    {"v3-base-given-up", "a user deletes the pod of a guest whose host is dead", 2, base_given_up},
    {"v3-base-rebooted", "a guest is lost after a cold boot", 2, base_after_reboot},
    {"v3-base-replaced", "a guest is lost after a rollback, and after a capture", 2, base_of_other_state},
    {"v3-base-or-checkpoint", "a lost guest has both", 2, base_or_checkpoint},
    {"v3-base-of-fork", "a fork is lost with and without its base", 2, base_of_fork},
    {"v3-capture-failover", "a lost guest has CocoonSnapshots, and its host returns", 2, capture_failover},
    {"capture-or-checkpoint", "a lost guest has both", 2, capture_or_checkpoint},
    {"capture-given-up", "a deletion or a cold boot follows a CocoonSnapshot", 2, capture_given_up},
    {"v3-base-of-first-drain", "a guest that was never hibernated is lost in a drain", 2, first_drain},
    {"v3-base-after-capture", "a lost guest has a pre-copy and an older CocoonSnapshot", 2, pre_copy_after_capture},
    {"v3-base-of-deleted-capture", "a capture has replaced the base, and was deleted", 2, deleted_capture},
    {"v3-base-of-local-fork", "a local fork that was never hibernated is lost in a drain", 2, local_fork},
    {"v3-base-of-other-guest", "the base is of a deleted pod, and then of a deleted set", 2, other_guest},
    {"v3-base-unwritten", "neither a hibernate nor a rollback can write the base", 2, unwritten_base},
    {"v3-base-of-leftover-tag", "a guest is lost after it has resumed an outdated :hibernate", 2, leftover_tag},
    {"v3-base-overtaken", "a node uploads a newer state while the operator keeps the resumed one", 2, overtaken_base},
    {"v3-base-refused", "the registry refuses every base", 2, refused_base},
};
