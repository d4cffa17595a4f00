/* Stories of forks from a local capture. After a fault the snapshot may be an ordinary one, so only a run without
 * faults checks which way a fork has taken. */
#include "base/json.h"
#include "base/text.h"
#include "forks.h"
#include "full_disk.h"
#include "inheritance.h"
#include "meta/local_capture.h"
#include "meta/only_copy.h"
#include "oci/reference.h"
#include "quotas.h"
#include "scenarios.h"
#include "support/node/fake_host_internal.h"

#define SNAPSHOT "s" SIM_LOCAL_FORK
#define POLL_MS 200
#define PATIENCE_MS 900000

static bool is_plain(const struct sim_world *world) {
    return world->options->crash_call == 0;
}

static const json_t *snapshot_status(const struct sim_world *world) {
    return cc_json_member(sim_snapshot(world, SNAPSHOT), "status");
}

static void expect(struct sim_world *world, bool holds, const char *otherwise) {
    if (!holds)
        sim_violation(world, "j", "%s", otherwise);
}

CC_YIELDS static void capture(struct sim_world *world, int ttl_s) {
    sim_user_snapshot(world, SNAPSHOT, "Pod", "a-0", ttl_s);
    for (int64_t ms = 0; ms < PATIENCE_MS && !world->is_failed && !sim_fork_can_begin(world, SNAPSHOT); ms += POLL_MS)
        sim_sleep(world, POLL_MS);
    expect(world, !is_plain(world) || cc_json_member(snapshot_status(world), "localCapture"),
           "the snapshot has no local capture");
}

static void create_fork(struct sim_world *world, const char *name) {
    sim_ledger_add_set(world, name);
    sim_user_create_set(
        world, name,
        &(struct sim_set_spec){
            .image = STORY_IMAGE, .releases = true, .policy = "never", .more = "'fromSnapshot':'" SNAPSHOT "',"});
}

/* Until it is in that phase, or has ended in another. */
CC_YIELDS static void await_fork(struct sim_world *world, const char *name, const char *phase) {
    for (int64_t ms = 0; ms < PATIENCE_MS && !world->is_failed; ms += POLL_MS) {
        const char *now = sim_fork_phase(world, name);

        if (cc_text_equal(now, phase) || cc_text_equal(now, "Completed") || cc_text_equal(now, "Failed"))
            return;
        sim_sleep(world, POLL_MS);
    }
}

CC_YIELDS static void expect_fork(struct sim_world *world, const char *name, const char *phase) {
    await_fork(world, name, phase);
    if (!cc_text_equal(sim_fork_phase(world, name), phase))
        sim_violation(world, "j", "fork %s is %s, not %s", name, sim_fork_phase(world, name), phase);
}

static bool was_cloned_locally(const struct sim_world *world, const char *pod) {
    return *sim_annotation(sim_pod(world, pod), CC_KEY_FROM_CAPTURE);
}

CC_YIELDS static void end(struct sim_world *world) {
    json_t *snapshots cc_cleanup(cc_json_decref_p) = sim_snapshots(world);

    for (size_t i = 0; i < json_array_size(snapshots); i++)
        sim_user_delete_snapshot(world, cc_json_text(cc_json_member(json_array_get(snapshots, i), "metadata"), "name"));
    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next)
        if (cc_text_ends_with(vm->pod, "-0") && sim_set(world, vm->set))
            sim_user_delete_set(world, vm->set);
    story_settle(world);
}

CC_YIELDS static void suspend_and_resume(struct sim_world *world, const char *set) {
    sim_user_patch_set(world, set, "{'spec':{'suspend':true}}");
    story_settle(world);
    sim_user_patch_set(world, set, "{'spec':{'suspend':false}}");
    story_settle(world);
}

static bool has_checkpoint(const struct sim_world *world) {
    return cc_json_bool(cc_json_member(sim_snapshot(world, "c-0-checkpoint-1"), "status"), "readyToUse");
}

void story_fork_locally(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    suspend_and_resume(world, "a");
    uint64_t changes = cc_memory_registry_tag_changes(world->store);

    capture(world, 0);
    create_fork(world, "b");
    create_fork(world, "c");
    expect_fork(world, "b", "Completed");
    expect_fork(world, "c", "Completed");
    expect(world, !is_plain(world) || changes == cc_memory_registry_tag_changes(world->store),
           "a local fork has written to the registry");
    sim_user_delete_snapshot(world, SNAPSHOT);
    story_settle(world);
    suspend_and_resume(world, "b");
    story_delete_set(world);
    suspend_and_resume(world, "b");
    sim_user_checkpoints(world, "c", 60, 3);
    for (int64_t ms = 0; ms < 120000 && !has_checkpoint(world); ms += POLL_MS)
        sim_sleep(world, POLL_MS);
    expect(world, !is_plain(world) || has_checkpoint(world), "a fork that was never paused gets no checkpoint");
    end(world);
}

/* The source and its sub-agents take four of the six seats of their node, also while they are suspended. */
void story_fork_spills(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.replicas = 3, .policy = "never"});
    capture(world, 0);
    sim_daemon_kill(&world->nodes[story_index_of(world, "a-0")], "after the capture");
    sim_daemon_kill(&world->operators[0], "after the capture");
    story_suspend(world, true);
    story_await_phase(world, "Suspended", PATIENCE_MS);
    create_fork(world, "b");
    create_fork(world, "c");
    create_fork(world, "d");
    expect_fork(world, "b", "Completed");
    expect_fork(world, "c", "Completed");
    expect_fork(world, "d", "Completed");
    story_settle(world);
    expect(world,
           !is_plain(world) ||
               was_cloned_locally(world, "b-0") + was_cloned_locally(world, "c-0") + was_cloned_locally(world, "d-0") ==
                   2,
           "the two forks that fit have not cloned the capture");
    end(world);
}

static void create_suspended_fork(struct sim_world *world, const char *name) {
    sim_ledger_add_set(world, name);
    sim_user_create_set(world, name,
                        &(struct sim_set_spec){.image = STORY_IMAGE,
                                               .releases = true,
                                               .policy = "never",
                                               .more = "'fromSnapshot':'" SNAPSHOT "','suspend':true,"});
}

void story_fork_suspended(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    capture(world, 0);
    create_suspended_fork(world, "c");
    sim_sleep(world, 60000);
    expect(world, !is_plain(world) || cc_text_equal(sim_fork_phase(world, "c"), "Completed"),
           "a fork that stays suspended does not get into the registry");
    expect_fork(world, "c", "Completed");
    sim_user_patch_set(world, "c", "{'spec':{'suspend':false}}");
    story_settle(world);
    end(world);
}

/* A client gives up on a set that reports a failure, and this one is about to start elsewhere. */
CC_YIELDS static void await_upload(struct sim_world *world) {
    for (int64_t ms = 0; ms < PATIENCE_MS && is_plain(world) && cc_text_equal(sim_fork_phase(world, "b"), "Replacing");
         ms++) {
        const char *reason = sim_condition(sim_set(world, "b"), "Reconciling", "reason");

        expect(world,
               !cc_text_equal(reason, "GuestFailed") &&
                   !cc_text_equal(sim_condition(sim_set(world, "b"), "Ready", "reason"), "GuestFailed"),
               "the set reports the failure of a pod that is replaced");
        sim_sleep(world, 1);
    }
}

void story_fork_refused(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    capture(world, 0);
    fake_host_fail_nth(story_host_of(world, "a-0"), "vm clone", 1, (struct fake_fault){.kind = FAKE_FAIL});
    create_fork(world, "b");
    await_fork(world, "b", "Replacing");
    sim_sleep(world, POLL_MS);
    sim_user_delete_snapshot(world, SNAPSHOT);
    sim_user_delete_set(world, "a");
    await_upload(world);
    expect_fork(world, "b", "Completed");
    story_settle(world);
    expect(world, !is_plain(world) || !was_cloned_locally(world, "b-0"), "a refused pod was not replaced");
    end(world);
}

static bool has_only_copy(const struct sim_world *world) {
    return *sim_annotation(fake_kube_get(world->api, "nodes", "", "node-0"), CC_KEY_ONLY_COPY);
}

void story_fork_drained(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.node = "node-0", .policy = "never"});
    capture(world, 0);
    sim_user_delete_set(world, "a");
    sim_sleep(world, 30000);
    expect(world, !is_plain(world) || has_only_copy(world), "nothing keeps the host of a capture from being removed");
    sim_user_drain(world, "node-0");
    sim_sleep(world, 40000);
    expect(world, !is_plain(world) || (cc_json_bool(snapshot_status(world), "readyToUse") && !has_only_copy(world)),
           "a capture holds up the drain of its host");
    create_fork(world, "b");
    expect_fork(world, "b", "Completed");
    story_settle(world);
    end(world);
}

void story_fork_abandoned(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    sim_quota_set(world, SIM_QUOTA_PODS, 0);
    capture(world, 200);
    create_fork(world, "b");
    sim_sleep(world, 500000);
    expect(world, !is_plain(world) || !sim_snapshot(world, SNAPSHOT), "the snapshot has outlived its time");
    sim_quota_remove(world, SIM_QUOTA_PODS);
    expect_fork(world, "b", "Completed");
    story_settle(world);
    end(world);
}

CC_YIELDS static void expect_failure(struct sim_world *world, bool was_local) {
    create_fork(world, "b");
    expect_fork(world, "b", was_local ? "Failed" : "Completed");
    sim_sleep(world, 60000);
    expect(world, !was_local || !sim_pod(world, "b-0"), "a fork that has failed has a pod");
    end(world);
}

void story_fork_capture_lost(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    capture(world, 0);
    sim_forks_lose_captures(world, 0);
    expect_failure(world, !cc_json_bool(snapshot_status(world), "readyToUse"));
}

void story_fork_host_lost(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.node = "node-0", .policy = "never"});
    capture(world, 0);
    sim_host_lose(world, 0);
    sim_sleep(world, 5000);
    sim_host_replace(world, 0);
    expect_failure(world, !cc_json_bool(snapshot_status(world), "readyToUse"));
}

static const char *reason_of_wait(const struct sim_world *world, const char *set) {
    const json_t *conditions = cc_json_path(sim_set(world, set), "status", "conditions", NULL);

    return cc_json_text(sim_find_by(conditions, "type", "Reconciling"), "reason");
}

/* The clients give a fork up when they see that reason. */
static void story_fork_on_a_full_disk(struct sim_world *world) {
    struct fake_host *host = sim_watch_host(world, 0);
    const int64_t ample = host->free_bytes;

    story_create(world, &(struct sim_set_spec){.policy = "never"});
    capture(world, 0);
    host->free_bytes = 1 << 28;
    create_fork(world, "b");
    sim_sleep(world, 60000);
    expect(world, !is_plain(world) || cc_text_equal(reason_of_wait(world, "b"), "DiskFull"),
           "a fork that can be neither cloned nor uploaded does not say that the disk is full");
    host->free_bytes = ample;
    expect_fork(world, "b", "Completed");
    end(world);
}

CC_YIELDS static void story_fork_outside_a_policy(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    sim_inheritance_follow(world, SNAPSHOT, "a");
    sim_user_select_source(world, true);
    capture(world, 0);
    create_fork(world, "b");
    create_fork(world, "c");
    sim_inheritance_note_copy(world, "b");
    sim_inheritance_note_copy(world, "c");
    expect_fork(world, "b", "Pending");
    expect_fork(world, "c", "Pending");
    sim_user_patch_set(world, "b", "{'spec':{'acceptMissingPolicies':true}}");
    expect_fork(world, "b", "Completed");
    expect(world, !sim_pod(world, "c-0"), "a fork that is held has a pod");
    sim_user_select_source(world, false);
    expect_fork(world, "c", "Completed");
    end(world);
}

CC_YIELDS static void story_fork_inherits(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never", .more = "'podMetadata':{'labels':{'tier':'one'}},"});
    sim_user_expire(world, "a", 100000, "Delete");
    sim_inheritance_follow(world, SNAPSHOT, "a");
    sim_ledger_add_set(world, "b");
    sim_ledger_add_set(world, "c");
    sim_user_copy(world, "c", "'podMetadata':{'labels':{'tier':'two'}},");
    capture(world, 0);
    sim_user_copy(world, "b", "");
    expect_fork(world, "b", "Completed");
    sim_sleep(world, 120000);
    expect(
        world,
        sim_is_incomplete(sim_set(world, "c")) &&
            (!is_plain(world) || cc_text_equal(sim_condition(sim_set(world, "c"), "Failed", "reason"), "InvalidCopy")),
        "a fork that would change a label of its source has not failed");
    sim_user_delete_set(world, "c");
    story_settle(world);
    expect(world, cc_text_is_empty(sim_condition(sim_set(world, "b"), "Failed", "status")),
           "a fork that runs still counts as new");
    end(world);
}

SIM_SCENARIOS = {
    {"fork-inherits", "the operator completes the spec of one fork, and refuses that of another", 1,
     story_fork_inherits},
    {"fork-outside-a-policy", "two forks wait, until one accepts that and the NetworkPolicy goes", 1,
     story_fork_outside_a_policy},
    {"fork-full-disk", "a fork says that its host has no space for the clone or the upload", 1,
     story_fork_on_a_full_disk},
};
