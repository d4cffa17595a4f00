/* Stories in which the :hibernate tag alone does not tell which memory is the guest's. */
#include <stdio.h>

#include "base/alloc.h"
#include "base/text.h"
#include "meta/epoch.h"
#include "meta/keys.h"
#include "support/node/fake_host_internal.h"
#include "scenarios.h"

#define WORK_MS 20000
#define SKEW_S 600
#define AWAY_MS 300000

CC_YIELDS static void suspend(struct sim_world *world, bool on) {
    story_suspend(world, on);
    story_settle(world);
}

/* The write of the first hibernate arrives after the second. Returns the memory of the second. */
CC_YIELDS static uint64_t displace(struct sim_world *world, const struct sim_set_spec *spec) {
    story_create(world, spec);
    world->late_writes = 1;
    suspend(world, true);
    suspend(world, false);
    sim_sleep(world, WORK_MS);
    suspend(world, true);
    struct sim_vm *vm = sim_ledger_of_pod(world, "a-0");

    sim_late_write_deliver(world, vm);
    if (world->options->crash_call == 0 && !*vm->late.displaced)
        sim_violation(world, "c", "the set is suspended, and does not record the snapshot of %s", vm->name);
    return story_memory(world, "a-0");
}

CC_YIELDS static void resume_and_end(struct sim_world *world, uint64_t memory) {
    suspend(world, false);
    story_expect_memory(world, "a-0", memory);
    story_delete_set(world);
}

static void remove_local_copies(struct sim_world *world) {
    for (size_t i = 0; i < world->node_count; i++)
        for (struct fake_snapshot *copy = world->hosts[i]->snapshots; copy; copy = copy->next)
            if (cc_text_equal(copy->name, sim_ledger_of_pod(world, "a-0")->name))
                snprintf(copy->name, sizeof copy->name, "put-aside");
}

void story_late_write_released(struct sim_world *world) {
    uint64_t memory = displace(world, &(struct sim_set_spec){.releases = true});

    remove_local_copies(world);
    resume_and_end(world, memory);
}

void story_late_write_retained(struct sim_world *world) {
    uint64_t memory = displace(world, &(struct sim_set_spec){0});

    remove_local_copies(world);
    resume_and_end(world, memory);
}

void story_late_write_deleted(struct sim_world *world) {
    displace(world, &(struct sim_set_spec){.releases = true, .policy = "always"});
    story_delete_set(world);
}

void story_stranded(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.replicas = 1});
    suspend(world, true);
    struct sim_daemon *node = &world->nodes[story_index_of(world, "a-0")];
    uint64_t memory = story_memory(world, "a-0");

    node->is_cut_off = true;
    story_suspend(world, false);
    if (!story_await_phase(world, "Running", AWAY_MS) && world->options->crash_call == 0)
        sim_violation(world, "f", "the hibernated guests of a node that is down do not resume elsewhere");
    node->is_cut_off = false;
    resume_and_end(world, memory);
}

/* The manifest can be read, so the resume gets as far as comparing the host's copy with the snapshot's config. */
void story_copy_unverified(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){0});
    const struct sim_vm *vm = sim_ledger_of_pod(world, "a-0");

    suspend(world, true);
    for (struct fake_snapshot *copy = world->hosts[0]->snapshots; copy; copy = copy->next) {
        if (!cc_text_equal(copy->name, vm->name))
            continue;
        snprintf(copy->id, sizeof copy->id, "EARLIER");
        copy->memory = vm->birth;
    }
    cc_memory_registry_fail(world->store, CC_REGISTRY_GET_BLOB, 1, -1, CC_UNAVAILABLE, 503, NULL, false);
    story_suspend(world, false);
    sim_sleep(world, WORK_MS);
    cc_memory_registry_heal(world->store);
    resume_and_end(world, vm->value);
}

void story_tag_delete_refused(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){0});
    suspend(world, true);
    cc_memory_registry_fail(world->store, CC_REGISTRY_DELETE_MANIFEST, 1, -1, CC_UNAVAILABLE, 503, NULL, false);
    story_suspend(world, false);
    sim_sleep(world, WORK_MS);
    sim_daemon_kill(&world->operators[0], "before the registry deletes again");
    cc_memory_registry_heal(world->store);
    resume_and_end(world, story_memory(world, "a-0"));
}

void story_blobs_lost(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.releases = true});
    world->blob_losses = 1;
    suspend(world, true);
    remove_local_copies(world);
    resume_and_end(world, story_memory(world, "a-0"));
}

/* By the clocks, the copy that the guest has left on its first host is newer than its later snapshot. */
void story_clocks_differ(struct sim_world *world) {
    world->clock.skew_ns[0] = SKEW_S * CC_NS_PER_S;
    world->clock.skew_ns[1] = -SKEW_S * CC_NS_PER_S;
    story_create(world, &(struct sim_set_spec){.node = "node-0", .policy = "always"});
    for (int move = 0; move < 2; move++) {
        story_pin_away_from(world, story_node_of(world, "a-0"));
        story_settle(world);
    }
    story_delete_set(world);
}

void story_late_write_collected(struct sim_world *world) {
    uint64_t memory = displace(world, &(struct sim_set_spec){.releases = !world->stresses_packs});

    sim_registry_collect(world);
    remove_local_copies(world);
    resume_and_end(world, memory);
}

static int refuse_pins(void *ctx CC_UNUSED, enum cc_registry_op op, const char *repository CC_UNUSED,
                       const char *reference, struct cc_err *err) {
    return op == CC_REGISTRY_PUT_MANIFEST && cc_is_pin_tag(reference) ? cc_err_set(err, CC_UNAVAILABLE, "registry: 503")
                                                                      : 0;
}

/* The toolbox leaves the spec while it is being hibernated, and its pod goes before it has a pin. */
void story_late_write_former_slot(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.has_toolbox = true, .policy = "always"});
    struct sim_vm *vm = sim_ledger_of_pod(world, "a-tb");

    suspend(world, true);
    char *older cc_cleanup(cc_free_p) = story_tagged_manifest(world, vm->name);

    suspend(world, false);
    if (older)
        sim_late_write_keep(world, vm->name, older);
    sim_sleep(world, WORK_MS);
    world->nodes[0].slow_write_ms = WORK_MS / 4;
    story_suspend(world, true);
    story_await_state(world, "a-tb", CC_STATE_HIBERNATING);
    sim_user_patch_set(world, "a", "{'spec':{'toolboxes':[]}}");
    sim_forfeit_unwanted(world, "a", "its toolbox was removed");
    cc_memory_registry_set_hook(world->store, refuse_pins, NULL);
    story_await_state(world, "a-tb", CC_STATE_HIBERNATED);
    sim_user_delete_pod(world, "a-tb");
    sim_sleep(world, WORK_MS / 4);
    cc_memory_registry_heal(world->store);
    story_settle(world);
    world->nodes[0].slow_write_ms = 0;
    uint64_t memory = sim_ledger_tag_value(world, vm->name);

    sim_late_write_deliver(world, vm);
    sim_registry_collect(world);
    story_delete_set(world);
    if (world->options->crash_call == 0 && sim_ledger_latest_value(world, vm->name) < memory)
        sim_violation(world, "a", ":latest of %s is older than its last snapshot", vm->name);
}

/* The host whose clock is ahead wrote :latest, and the other one the later :hibernate. */
void story_latest_ahead(struct sim_world *world) {
    world->clock.skew_ns[0] = SKEW_S * CC_NS_PER_S;
    story_create(world, &(struct sim_set_spec){.node = "node-0", .policy = "always"});
    sim_user_delete_pod(world, "a-0");
    story_settle(world);
    story_pin_away_from(world, "node-0");
    story_settle(world);
    suspend(world, true);
    story_delete_set(world);
}

void story_latest_blobs_lost(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "always"});
    suspend(world, true);
    world->blob_losses = 1;
    story_delete_set(world);
}
