/* Stories of CocoonSnapshots: snapshot, rollback, fork, checkpoints, failover and the undo for discards. */
#include <string.h>

#include "backups.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"
#include "oci/reference.h"
#include "scenarios.h"
#include "late_requests.h"

#define PATIENCE_MS 900000
#define QUIET_INTERVAL_S (720 * 3600)

static bool is_ready(const json_t *snapshot) {
    return cc_json_bool(cc_json_member(snapshot, "status"), "readyToUse");
}

/* A registry that refuses the copy of a hibernated guest fails the snapshot, and its user takes another. */
CC_YIELDS static void take_snapshot(struct sim_world *world, const char *kind, const char *source) {
    for (int attempt = 0; attempt < 2 && !is_ready(sim_snapshot(world, "s")); attempt++) {
        if (sim_user_delete_snapshot(world, "s"))
            story_settle(world);
        sim_user_snapshot(world, "s", kind, source, 0);
        story_settle(world);
    }
    if (!is_ready(sim_snapshot(world, "s")))
        sim_violation(world, "j", "snapshot s is not ready: %s",
                      sim_condition(sim_snapshot(world, "s"), "Ready", "message"));
}

CC_YIELDS static void expect_restored(struct sim_world *world, const char *set, const char *field) {
    story_settle(world);
    const json_t *status = cc_json_path(sim_set(world, set), "status", field, NULL);

    if (!cc_text_equal(cc_json_text(status, "phase"), "Completed"))
        sim_violation(world, "j", "status.%s of %s is not Completed: %s", field, set,
                      cc_text_or(cc_json_text(status, "message"), ""));
}

/* The name of a snapshot of that kind that is ready; NULL = none. Valid until it changes. */
static const char *find_ready(const struct sim_world *world, const char *kind) {
    json_t *all cc_cleanup(cc_json_decref_p) = sim_snapshots(world);

    for (size_t i = 0; i < json_array_size(all); i++) {
        const json_t *metadata = cc_json_member(json_array_get(all, i), "metadata");

        if (is_ready(json_array_get(all, i)) &&
            cc_text_equal(cc_json_text(cc_json_member(metadata, "labels"), CC_KEY_SNAPSHOT_KIND), kind))
            return cc_json_text(metadata, "name");
    }
    return NULL;
}

CC_YIELDS static void end(struct sim_world *world) {
    story_delete_set(world);
    json_t *all cc_cleanup(cc_json_decref_p) = sim_snapshots(world);

    for (size_t i = 0; i < json_array_size(all); i++)
        sim_user_delete_snapshot(world, cc_json_text(cc_json_member(json_array_get(all, i), "metadata"), "name"));
    story_settle(world);
}

void story_restore_snapshot(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.replicas = !world->stresses_packs, .policy = "never"});
    take_snapshot(world, "CocoonSet", "a");
    sim_user_restore(world, "a", "s");
    expect_restored(world, "a", "restore");
    unsigned breaks = sim_ledger_of_pod(world, "a-0")->lineage.breaks;

    sim_user_patch_set(world, "a", "{'spec':{'snapshotPolicy':'main-only'}}");
    story_settle(world);
    if (sim_ledger_of_pod(world, "a-0")->lineage.breaks != breaks)
        sim_violation(world, "j", "one request was carried out twice");
    end(world);
}

void story_fork_from_snapshot(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.releases = true, .policy = "never"});
    story_suspend(world, true);
    story_settle(world);
    take_snapshot(world, "CocoonSet", "a");
    story_delete_set(world);
    world->blob_losses = world->stresses_packs;
    sim_ledger_add_set(world, "b");
    sim_user_create_set(world, "b",
                        &(struct sim_set_spec){.image = STORY_IMAGE, .policy = "never", .more = "'fromSnapshot':'s',"});
    expect_restored(world, "b", "fromSnapshot");
    if (sim_ledger_of_pod(world, "b-0")->lineage.is_fresh)
        sim_violation(world, "j", "the set has booted a new guest instead of starting from its snapshot");
    sim_user_delete_set(world, "b");
    end(world);
}

/* A pod that has never booted finds the incomplete copy before the operator has checked it. */
void story_rollback_loses_blobs(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    take_snapshot(world, "CocoonSet", "a");
    story_delete_set(world);
    sim_ledger_add_set(world, "b");
    sim_user_cordon(world, "node-0", true);
    sim_user_create_set(world, "b",
                        &(struct sim_set_spec){.image = STORY_IMAGE, .policy = "never", .more = "'suspend':true,"});
    story_settle(world);
    /* The node first sees the pod when the incomplete copy is there and no operator runs. */
    world->nodes[0].restart_ms = 20000;
    sim_daemon_kill(&world->nodes[0], "for a while");
    sim_user_cordon(world, "node-0", false);
    sim_sleep(world, 2000);
    world->blob_losses = 1;
    world->operators[0].slow_write_ms = 1000;
    sim_user_restore(world, "b", "s");
    const char *vm_name = sim_ledger_of_pod(world, "b-0")->name;
    for (int i = 0; i < 150 && !cc_memory_registry_tag(world->store, vm_name, CC_TAG_HIBERNATE); i++)
        sim_sleep(world, 100);
    world->operators[0].restart_ms = 30000;
    sim_daemon_kill(&world->operators[0], "for a while");
    sim_sleep(world, 30000);
    expect_restored(world, "b", "restore");
    sim_user_delete_set(world, "b");
    end(world);
}

/* A registry whose cache still lists a collected blob fails its download, instead of saying that it is gone. */
CC_YIELDS static int fail_collected_blobs(void *ctx, enum cc_registry_op op, const char *repository,
                                          const char *reference, struct cc_err *err) {
    const struct sim_world *world = ctx;

    return op == CC_REGISTRY_GET_BLOB && !cc_memory_registry_blob(world->store, repository, reference, NULL)
               ? cc_err_set(err, CC_UNAVAILABLE, "500")
               : 0;
}

/* The node cannot tell that from an outage, so its pod stays failed until the copy is repaired. */
CC_YIELDS static void rollback_fails_on_blobs(struct sim_world *world) {
    cc_memory_registry_set_hook(world->store, fail_collected_blobs, world);
    story_rollback_loses_blobs(world);
}

static const char *tag_of(const json_t *snapshot) {
    return cc_text_or(cc_json_text(cc_json_member(snapshot, "status"), "tag"), "");
}

void story_snapshot_from_backup(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    take_snapshot(world, "CocoonSet", "a");
    json_t *backup cc_cleanup(cc_json_decref_p) = json_deep_copy(sim_snapshot(world, "s"));
    const char *vm_name = sim_ledger_of_pod(world, "a-0")->name;
    uint64_t memory = sim_ledger_value_at(world, vm_name, tag_of(backup));

    sim_user_lose_snapshot(world, "s");
    for (int attempt = 0; attempt < 2 && !is_ready(sim_snapshot(world, "s")); attempt++) {
        sim_user_delete_snapshot(world, "s");
        sim_sleep(world, 60000);
        for (int64_t ms = 0; ms < PATIENCE_MS && sim_snapshot(world, "s"); ms += 1000)
            sim_sleep(world, 1000);
        sim_user_snapshot_from_backup(world, backup);
        for (int64_t ms = 0; ms < PATIENCE_MS / 3 && !is_ready(sim_snapshot(world, "s")); ms += 1000)
            sim_sleep(world, 1000);
    }
    if (!is_ready(sim_snapshot(world, "s")) ||
        sim_ledger_value_at(world, vm_name, tag_of(sim_snapshot(world, "s"))) != memory)
        sim_violation(world, "j", "snapshot s has come back without its memory %llu", (unsigned long long)memory);
    cc_memory_registry_drop_tag(world->store, vm_name, tag_of(backup));
    end(world);
}

/* The write of its manifest is under way when the snapshot is deleted. */
void story_snapshot_withdrawn(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    world->nodes[0].slow_write_ms = 20000;
    sim_user_snapshot(world, "s", "Pod", "a-0", 0);
    sim_sleep(world, 5000);
    sim_user_delete_snapshot(world, "s");
    story_settle(world);
    world->nodes[0].slow_write_ms = 0;
    end(world);
}

/* The clone reports a failure and has worked, so the guest runs on while its pod says that it has none. */
void story_snapshot_of_failed_wake(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    story_suspend(world, true);
    story_settle(world);
    fake_host_fail_nth(world->hosts[0], "vm clone", 1, (struct fake_fault){.kind = FAKE_FAIL_AFTER});
    story_suspend(world, false);
    story_await_state(world, "a-0", CC_STATE_FAILED);
    sim_ledger_grow(world);
    take_snapshot(world, "Pod", "a-0");
    end(world);
}

/* The node learns of the wake and cannot answer, so the pod still says `hibernated` at the next suspend. */
void story_snapshot_of_unreported_wake(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    story_suspend(world, true);
    story_settle(world);
    world->nodes[0].is_read_only = true;
    story_suspend(world, false);
    sim_sleep(world, 20000);
    sim_ledger_grow(world);
    story_suspend(world, true);
    sim_user_snapshot(world, "s", "Pod", "a-0", 0);
    sim_sleep(world, 10000);
    world->nodes[0].is_read_only = false;
    story_settle(world);
    take_snapshot(world, "Pod", "a-0");
    story_suspend(world, false);
    story_settle(world);
    end(world);
}

void story_undo(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    story_suspend(world, true);
    story_settle(world);
    uint64_t memory = story_memory(world, "a-0");

    sim_user_patch_set(world, "a", "{'spec':{'suspend':false,'agent':{'image':'r/y:2'}}}");
    sim_ledger_permit_set(world, "a", "its image was edited");
    story_settle(world);
    const char *name = find_ready(world, CC_KIND_DISCARDED);
    const char *tag = name ? cc_json_text(cc_json_member(sim_snapshot(world, name), "status"), "tag") : NULL;

    if (!tag || sim_ledger_value_at(world, sim_ledger_of_pod(world, "a-0")->name, tag) != memory)
        sim_violation(world, "j", "the discarded guest is not kept");
    end(world);
}

/* --- checkpoints -------------------------------------------------------------------------------------------------- */

void story_await_checkpoint(struct sim_world *world, uint64_t at_least) {
    const struct sim_vm *vm = sim_ledger_of_pod(world, "a-0");

    for (int64_t ms = 0; vm->lineage.checkpoint < at_least && !world->is_failed; ms += 50) {
        if (ms > PATIENCE_MS)
            sim_violation(world, "j", "no checkpoint has memory %llu", (unsigned long long)at_least);
        sim_sleep(world, 50);
    }
}

/* Returns right after the node has written the second one. */
CC_YIELDS static void begin_checkpoints(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    sim_user_checkpoints(world, "a", 30, 1);
    story_await_checkpoint(world, 1);
    story_await_checkpoint(world, sim_ledger_of_pod(world, "a-0")->lineage.checkpoint + 1);
}

CC_YIELDS static void lose_host(struct sim_world *world, bool deletes_node) {
    size_t node = story_index_of(world, "a-0");

    sim_host_lose(world, node);
    sim_user_checkpoints(world, "a", QUIET_INTERVAL_S, 1);
    sim_sleep(world, deletes_node ? 0 : 120000);
    if (deletes_node)
        sim_user_delete_node(world, world->nodes[node].name);
    else
        sim_user_taint_out_of_service(world, world->nodes[node].name, true);
    sim_sleep(world, 150000);
    if (cc_text_equal(story_node_of(world, "a-0"), world->nodes[node].name))
        sim_violation(world, "j", "pod a-0 is still on its lost node");
    sim_host_replace(world, node);
    story_settle(world);
}

void story_failover(struct sim_world *world) {
    begin_checkpoints(world);
    lose_host(world, true);
    end(world);
}

void story_out_of_service(struct sim_world *world) {
    begin_checkpoints(world);
    lose_host(world, false);
    end(world);
}

struct unreported {
    struct sim_daemon *node;
    char tag[128];
};

/* The node cannot report the next checkpoint that it writes, and the operator cannot read it. The registry refuses the
 * base, which would have the same memory. */
CC_YIELDS static int hide_next_checkpoint(void *ctx, enum cc_registry_op op, const char *repository CC_UNUSED,
                                          const char *reference, struct cc_err *err) {
    struct unreported *next = ctx;

    if (op == CC_REGISTRY_PUT_MANIFEST && !*next->tag && cc_text_starts_with(reference, CC_TAG_CHECKPOINT_PREFIX)) {
        snprintf(next->tag, sizeof next->tag, "%s", reference);
        next->node->is_read_only = true;
    }
    if (op == CC_REGISTRY_PUT_MANIFEST && !next->node->is_lost && cc_text_equal(reference, CC_TAG_BASE))
        return cc_err_set(err, CC_UNAVAILABLE, "503");
    return *next->tag && next->node->is_lost && cc_text_equal(reference, next->tag)
               ? cc_err_set(err, CC_UNAVAILABLE, "503")
               : 0;
}

/* The failover must wait for the newest checkpoint, although an earlier one is ready. */
CC_YIELDS static void failover_with_unreported_checkpoint(struct sim_world *world) {
    begin_checkpoints(world);
    size_t node = story_index_of(world, "a-0");
    struct unreported next = {.node = &world->nodes[node]};

    cc_memory_registry_set_hook(world->store, hide_next_checkpoint, &next);
    story_await_checkpoint(world, sim_ledger_of_pod(world, "a-0")->lineage.checkpoint + 1);
    sim_host_lose(world, node);
    sim_user_checkpoints(world, "a", QUIET_INTERVAL_S, 1);
    sim_user_delete_node(world, next.node->name);
    sim_sleep(world, 150000);
    cc_memory_registry_heal(world->store);
    next.node->is_read_only = false;
    sim_sleep(world, 150000);
    sim_host_replace(world, node);
    story_settle(world);
    end(world);
}

/* The highest memory of the pod's guest in `:latest` and in the snapshots that have no expiry. */
static uint64_t memory_kept(struct sim_world *world, const char *pod) {
    const char *vm_name = sim_ledger_of_pod(world, pod)->name;
    json_t *all cc_cleanup(cc_json_decref_p) = sim_snapshots(world);
    uint64_t best = sim_ledger_latest_value(world, vm_name);

    for (size_t i = 0; i < json_array_size(all); i++) {
        const json_t *snapshot = json_array_get(all, i);
        uint64_t memory = sim_ledger_value_at(world, vm_name, tag_of(snapshot));

        if (memory > best && !cc_json_path(snapshot, "spec", "ttlSecondsAfterFinished", NULL))
            best = memory;
    }
    return best;
}

/* The host dies, and a sub-agent and then the set are given up before that shows. Their policy is to keep them. */
void story_deleted_with_checkpoints(struct sim_world *world) {
    static const char *const pods[] = {"a-0", "a-1"};
    uint64_t memory[CC_ARRAY_LENGTH(pods)];

    story_create(world, &(struct sim_set_spec){.replicas = 1, .policy = "always"});
    sim_user_checkpoints(world, "a", QUIET_INTERVAL_S, 1);
    sim_sleep(world, 2 * PATIENCE_MS / 5);
    story_settle(world);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(pods); i++)
        memory[i] = memory_kept(world, pods[i]);
    sim_host_lose(world, 0);
    sim_user_patch_set(world, "a", "{'spec':{'agent':{'replicas':0}}}");
    sim_ledger_permit_set(world, "a", "it was scaled down and deleted");
    sim_sleep(world, 5000);
    sim_user_delete_set(world, "a");
    sim_sleep(world, 30000);
    sim_host_replace(world, 0);
    story_settle(world);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(pods); i++)
        if (memory[i] == 0 || memory_kept(world, pods[i]) < memory[i])
            sim_violation(world, "j", "nothing keeps the memory %llu that the checkpoint of %s had",
                          (unsigned long long)memory[i], pods[i]);
}

/* With a host that lives, `:latest` takes the place of the checkpoints. */
void story_saved_with_checkpoints(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "always"});
    sim_user_checkpoints(world, "a", QUIET_INTERVAL_S, 1);
    story_await_checkpoint(world, 1);
    story_settle(world);
    uint64_t memory = sim_ledger_of_pod(world, "a-0")->value;
    const char *vm_name = sim_ledger_of_pod(world, "a-0")->name;

    story_delete_set(world);
    json_t *left cc_cleanup(cc_json_decref_p) = sim_snapshots(world);

    if (json_array_size(left) > 0 && sim_ledger_latest_value(world, vm_name) >= memory)
        sim_violation(world, "j", "a checkpoint is kept although :latest has a newer state");
}

/* A node that is only silent keeps its guest. When it is given up and comes back, its capture must not count. */
void story_silent_node(struct sim_world *world) {
    begin_checkpoints(world);
    struct sim_daemon *node = &world->nodes[story_index_of(world, "a-0")];

    node->is_cut_off = node->sees_registry = true;
    sim_sleep(world, 120000);
    sim_user_checkpoints(world, "a", QUIET_INTERVAL_S, 1);
    sim_user_delete_node(world, node->name);
    sim_sleep(world, 100000);
    node->is_cut_off = false;
    story_settle(world);
    end(world);
}

/* A hibernate is newer than the last checkpoint, before and after the guest has resumed from it. */
void story_hibernate_wins(struct sim_world *world) {
    begin_checkpoints(world);
    sim_user_checkpoints(world, "a", QUIET_INTERVAL_S, 1);
    sim_sleep(world, 20000);
    story_suspend(world, true);
    story_settle(world);
    struct sim_vm *vm = sim_ledger_of_pod(world, "a-0");
    size_t node = story_index_of(world, "a-0");

    world->nodes[1 - node].is_unpushed = true;
    sim_host_lose(world, node);
    story_suspend(world, false);
    sim_user_delete_node(world, world->nodes[node].name);
    vm->lineage.checkpoint = vm->value;
    for (int64_t ms = 0; ms < PATIENCE_MS && sim_ledger_tag_value(world, vm->name) > 0; ms += 50)
        sim_sleep(world, 50);
    sim_host_replace(world, node);
    lose_host(world, true);
    world->nodes[1 - node].is_unpushed = false;
    end(world);
}

/* `kubectl delete pod` boots a new guest, and keeps the last checkpoint of the old one. */
void story_checkpoint_kept(struct sim_world *world) {
    begin_checkpoints(world);
    sim_user_checkpoints(world, "a", QUIET_INTERVAL_S, 1);
    story_settle(world);
    uint64_t memory = story_memory(world, "a-0");

    sim_user_delete_pod(world, "a-0");
    story_settle(world);
    if (!find_ready(world, CC_KIND_DISCARDED) || sim_ledger_of_pod(world, "a-0")->birth <= memory)
        sim_violation(world, "j", "the deleted guest has resumed, or its last checkpoint is not kept");
    end(world);
}

/* The guest has resumed in a new pod, and its node drops the tag, as for a cancelled hibernate, before a checkpoint has
 * it. Its base is gone as well. Then that host is lost too. */
void story_earlier_checkpoint(struct sim_world *world) {
    begin_checkpoints(world);
    sim_user_checkpoints(world, "a", QUIET_INTERVAL_S, 1);
    story_settle(world);
    const struct sim_vm *vm = sim_ledger_of_pod(world, "a-0");
    size_t first = story_index_of(world, "a-0");

    sim_user_drain(world, world->nodes[first].name);
    for (int64_t ms = 0; ms < PATIENCE_MS && (!sim_pod(world, "a-0") || sim_is_deleting(sim_pod(world, "a-0")));
         ms += 50)
        sim_sleep(world, 50);
    world->operators[0].slow_registry_ms = 20000;
    story_await_state(world, "a-0", CC_STATE_READY);
    sim_sleep(world, 1000);
    if (sim_ledger_is_live(world, vm->name)) {
        cc_memory_registry_drop_tag(world->store, vm->name, CC_TAG_HIBERNATE);
        cc_memory_registry_drop_tag(world->store, vm->name, CC_TAG_BASE);
    }
    world->operators[0].slow_registry_ms = 0;
    sim_user_cordon(world, world->nodes[first].name, false);
    lose_host(world, true);
    end(world);
}

/* The Node is registered again before the operator sees that the pod has gone, and seems older than the checkpoint. */
void story_failover_clock_back(struct sim_world *world) {
    begin_checkpoints(world);
    sim_user_checkpoints(world, "a", QUIET_INTERVAL_S, 1);
    story_settle(world);
    size_t node = story_index_of(world, "a-0");

    world->operators[0].restart_ms = 120000;
    sim_daemon_kill(&world->operators[0], "for a while");
    sim_host_lose(world, node);
    sim_user_delete_node(world, world->nodes[node].name);
    sim_sleep(world, 30000);
    world->clock.wall_offset_ns -= 900 * CC_NS_PER_S;
    sim_host_replace(world, node);
    sim_sleep(world, 100000);
    story_settle(world);
    end(world);
}

/* A new machine takes the place of the lost one, under the same Node and before that has stopped being Ready. */
CC_YIELDS static void replace_host(struct sim_world *world, bool is_evicted) {
    begin_checkpoints(world);
    size_t node = story_index_of(world, "a-0");

    sim_host_lose(world, node);
    sim_user_checkpoints(world, "a", QUIET_INTERVAL_S, 1);
    if (is_evicted) {
        world->operators[0].restart_ms = 60000;
        sim_daemon_kill(&world->operators[0], "for a while");
        sim_user_evict_pod(world, "a-0");
    }
    sim_sleep(world, 20000);
    sim_host_replace(world, node);
    sim_sleep(world, 200000);
    story_settle(world);
    if (!sim_ledger_is_live(world, sim_ledger_of_pod(world, "a-0")->name))
        sim_violation(world, "j", "the guest of a replaced host has not resumed");
    end(world);
}

void story_host_replaced(struct sim_world *world) {
    replace_host(world, false);
}

void story_lost_and_evicted(struct sim_world *world) {
    replace_host(world, true);
}

/* The VM vanishes unnoticed just before a suspend. Its host still has the snapshot that it was resumed from. */
void story_lost_beside_copy(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    story_suspend(world, true);
    story_settle(world);
    story_suspend(world, false);
    story_settle(world);
    struct sim_vm *vm = sim_ledger_of_pod(world, "a-0");

    sim_user_checkpoints(world, "a", QUIET_INTERVAL_S, 1);
    story_await_checkpoint(world, vm->value);
    story_settle(world);
    sim_ledger_permit_awake(world, vm, "its VM vanished");
    sim_named_note_node_loss(vm, sim_pod(world, "a-0"));
    fake_host_lose_vm(world->hosts[0], vm->name, false);
    story_suspend(world, true);
    sim_sleep(world, 200000);
    story_suspend(world, false);
    story_settle(world);
    end(world);
}

/* The host dies right after a wake, and the set is deleted while its pod still looks Ready. */
void story_deleted_after_loss(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "always"});
    story_suspend(world, true);
    story_settle(world);
    story_suspend(world, false);
    world->operators[0].slow_registry_ms = 10000;
    story_await_state(world, "a-0", CC_STATE_READY);
    world->operators[0].slow_registry_ms = 0;
    world->operators[0].restart_ms = 2000;
    sim_daemon_kill(&world->operators[0], "before it has deleted the tag");
    sim_host_lose(world, 0);
    sim_user_delete_set(world, "a");
    sim_sleep(world, 30000);
    sim_host_replace(world, 0);
    story_settle(world);
}

void story_rollback_repeats_its_copy(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    take_snapshot(world, "CocoonSet", "a");
    story_delete_set(world);
    sim_ledger_add_set(world, "b");
    sim_user_create_set(
        world, "b",
        &(struct sim_set_spec){.image = STORY_IMAGE, .policy = "never", .releases = true, .more = "'suspend':true,"});
    story_settle(world);
    world->blob_losses = 1;
    sim_user_restore(world, "b", "s");
    expect_restored(world, "b", "restore");
    if (world->options->crash_call == 0 &&
        !cc_text_contains(sim_annotation(sim_set(world, "b"), CC_KEY_SNAPSHOTS), "3.1 "))
        sim_violation(world, "j",
                      "the repeated copy has a new epoch, and would outrank later saves if it arrived late");
    sim_user_delete_set(world, "b");
    end(world);
}

void story_backup_overwrites(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.releases = true, .policy = "never"});
    story_suspend(world, true);
    story_settle(world);
    const char *vm_name = sim_ledger_of_pod(world, "a-0")->name;
    json_t *backup cc_cleanup(cc_json_decref_p) = sim_backup_take(world, "a");
    char *manifest cc_cleanup(cc_free_p) = cc_xstrdup(cc_memory_registry_manifest(
        world->store, vm_name, cc_memory_registry_tag(world->store, vm_name, CC_TAG_HIBERNATE), NULL));

    story_suspend(world, false);
    story_settle(world);
    story_suspend(world, true);
    story_settle(world);
    uint64_t memory = sim_ledger_tag_value(world, vm_name);

    sim_ledger_permit_set(world, "a", "its user has overwritten its tag");
    cc_memory_registry_put_tag(world->store, vm_name, CC_TAG_HIBERNATE, manifest);
    sim_backup_restore(world, backup, true);
    story_settle(world);
    const char *name = find_ready(world, CC_KIND_DISCARDED);
    const char *tag = name ? cc_json_text(cc_json_member(sim_snapshot(world, name), "status"), "tag") : NULL;

    if (!tag || sim_ledger_value_at(world, vm_name, tag) != memory)
        sim_violation(world, "j", "the newer guest is not kept");
    end(world);
}

void story_fork_again(struct sim_world *world) {
    const struct sim_set_spec fork = {
        .image = STORY_IMAGE, .releases = true, .policy = "never", .more = "'fromSnapshot':'s','suspend':true,"};

    story_create(world, &(struct sim_set_spec){.policy = "never"});
    take_snapshot(world, "CocoonSet", "a");
    story_delete_set(world);
    sim_ledger_add_set(world, "b");
    sim_user_create_set(world, "b", &fork);
    story_settle(world);
    world->late_order = (struct sim_late_order){SIM_REGISTRY_LATE_DELETE, "DELETE", ""};
    sim_user_delete_set(world, "b");
    for (int ms = 0; ms < STORY_SETTLE_MS && sim_set(world, "b"); ms += 1000)
        sim_sleep(world, 1000);
    sim_user_create_set(world, "b", &fork);
    sim_sleep(world, 2 * SIM_LATE_MAX_MS);
    sim_user_patch_set(world, "b", "{'spec':{'suspend':false}}");
    story_settle(world);
    if (sim_ledger_of_pod(world, "b-0")->lineage.is_fresh)
        sim_violation(world, "j", "the second fork has booted a new guest");
    sim_user_delete_set(world, "b");
    end(world);
}

void story_rollback_before_first_boot(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    take_snapshot(world, "CocoonSet", "a");
    story_delete_set(world);
    sim_ledger_add_set(world, "b");
    sim_user_cordon(world, "node-0", true);
    sim_user_create_set(world, "b",
                        &(struct sim_set_spec){.image = STORY_IMAGE, .policy = "never", .more = "'suspend':true,"});
    story_settle(world);
    sim_user_cordon(world, "node-0", false);
    story_settle(world);
    cc_memory_registry_fail(world->store, CC_REGISTRY_PUT_MANIFEST, 1, 1, CC_UNAVAILABLE, 503, NULL, false);
    sim_user_restore(world, "b", "s");
    expect_restored(world, "b", "restore");
    if (world->options->crash_call == 0 &&
        cc_json_path(sim_set(world, "b"), "status", "restore", "replacedSnapshotName", NULL))
        sim_violation(world, "j", "a guest has booted in the middle of the rollback");
    sim_user_delete_set(world, "b");
    end(world);
}

SIM_SCENARIOS = {
    {"v3-failover-unreported", "a host is lost before it has reported its newest checkpoint", 2,
     failover_with_unreported_checkpoint},
    {"rollback-fails-on-blobs", "a pod fails on the lost blobs of a rollback's copy", 1, rollback_fails_on_blobs},
};
