#include "scenarios_node_writes.h"

#include "base/text.h"
#include "late_requests.h"
#include "oci/reference.h"
#include "scenarios.h"

#define POLL_MS 100
#define WORK_MS 15000

/* Returns when the next write of that tag has timed out, unless a crash point prevents it. */
CC_YIELDS static void await_late_write(struct sim_world *world, const char *tag) {
    world->late_order = (struct sim_late_order){SIM_REGISTRY_LATE_PUT, "PUT", tag};
    for (int ms = 0; ms < WORK_MS && world->late_order.method; ms += POLL_MS)
        sim_sleep(world, POLL_MS);
    if (world->late_order.method && world->options->crash_call == 0)
        sim_violation(world, "f", "the request that this story delays was never sent");
    world->late_order.method = NULL;
}

/* The operator is partitioned, so it pins nothing. */
void story_late_write_unpinned(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.releases = true, .policy = "never"});
    const struct sim_vm *vm = sim_ledger_of_pod(world, "a-0");

    story_suspend(world, true);
    await_late_write(world, CC_TAG_HIBERNATE);
    world->operators[0].is_cut_off = true;
    sim_sleep(world, SIM_LATE_MAX_MS + 1000);
    sim_registry_collect(world);
    sim_sleep(world, WORK_MS);
    if (sim_memory_on_hosts(world, vm->name) == 0 && sim_ledger_tag_value(world, vm->name) < vm->value)
        sim_violation(world, "a", "vm %s is removed, and the registry has only an older snapshot of it", vm->name);
    world->operators[0].is_cut_off = false;
    story_settle(world);
    story_delete_set(world);
}

CC_YIELDS static void expect_latest_to_stay(struct sim_world *world, const char *vm_name) {
    sim_sleep(world, WORK_MS);
    uint64_t kept = sim_ledger_latest_value(world, vm_name);

    sim_sleep(world, 6 * (int64_t)SIM_LATE_MAX_MS);
    if (sim_ledger_latest_value(world, vm_name) < kept)
        sim_violation(world, "a", "a late write has replaced the newer :latest of %s", vm_name);
    story_settle(world);
}

void story_late_latest_restart(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "always"});
    sim_user_delete_set(world, "a");
    await_late_write(world, CC_TAG_LATEST);
    sim_sleep(world, WORK_MS);
    sim_daemon_kill(&world->nodes[0], "so that only its journal tells of its request");
    expect_latest_to_stay(world, sim_ledger_of_pod(world, "a-0")->name);
}

/* A pod is deleted by force while its write of :latest is under way, and its successor on the other node is saved at
 * once. Garbage is collected when that write has arrived. */
CC_YIELDS static void force_amid_latest(struct sim_world *world, bool hibernates) {
    story_create(world, &(struct sim_set_spec){.policy = "always"});
    const struct sim_vm *vm = sim_ledger_of_pod(world, "a-0");

    sim_user_cordon(world, world->nodes[story_index_of(world, "a-0")].name, true);
    sim_user_delete_pod(world, "a-0");
    await_late_write(world, CC_TAG_LATEST);
    sim_user_force_pod(world, "a-0");
    sim_sleep(world, WORK_MS);
    story_suspend(world, hibernates);
    sim_sleep(world, WORK_MS);
    uint64_t memory = vm->may_lose ? 0 : vm->value;

    sim_user_delete_set(world, "a");
    sim_sleep(world, 2 * (int64_t)WORK_MS);
    sim_registry_collect(world);
    story_settle(world);
    if (memory > 0 && !sim_memory_includes(world, sim_ledger_latest_value(world, vm->name), memory))
        sim_violation(world, "a", "a late write has replaced the newer :latest of %s", vm->name);
}

void story_forced_latest(struct sim_world *world) {
    force_amid_latest(world, false);
}

void story_forced_latest_hibernated(struct sim_world *world) {
    force_amid_latest(world, true);
}

/* The set is edited while the node cannot tell what its failed boot has left. */
void story_edit_of_failed_boot(struct sim_world *world) {
    fake_host_fail_nth(world->hosts[0], "vm run", 1, (struct fake_fault){.kind = FAKE_FAIL_AFTER});
    fake_host_fail_always(world->hosts[0], "vm inspect", (struct fake_fault){.kind = FAKE_FAIL});
    sim_ledger_add_set(world, "a");
    sim_user_create_set(world, "a", &(struct sim_set_spec){.image = STORY_IMAGE, .policy = "never"});
    sim_sleep(world, WORK_MS);
    sim_user_patch_set(world, "a", "{'spec':{'agent':{'serviceAccountName':'agent'}}}");
    sim_sleep(world, WORK_MS);
    fake_host_clear_faults(world->hosts[0]);
    story_settle(world);
    story_delete_set(world);
}

void story_expect_kept(struct sim_world *world, const char *vm_name, uint64_t memory) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist tags = {0};

    cc_memory_registry_tags(world->store, vm_name, &arena, &tags);
    for (size_t i = 0; i < tags.count; i++)
        if ((cc_text_equal(tags.items[i], CC_TAG_LATEST) || cc_text_starts_with(tags.items[i], CC_TAG_PREVIOUS "-")) &&
            sim_memory_includes(world, sim_ledger_value_at(world, vm_name, tags.items[i]), memory))
            return;
    sim_violation(world, "a", "no tag of %s keeps memory %llu", vm_name, (unsigned long long)memory);
}
