/* Scenarios in which a node meets an outdated :hibernate tag that the operator has not repaired. */
#include "oci/reference.h"
#include "base/alloc.h"
#include "scenarios.h"

#define STEP_MS 20000

CC_YIELDS static void suspend(struct sim_world *world, bool on) {
    story_suspend(world, on);
    story_settle(world);
}

/* The edit has discarded the guest, so the new pod has no record that would outrank the write. */
void story_late_write_before_first_boot(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.releases = true, .policy = "never"});
    struct sim_vm *vm = sim_ledger_of_pod(world, "a-0");

    world->late_writes = 1;
    suspend(world, true);
    sim_ledger_permit_set(world, "a", "its image was edited");
    sim_user_patch_set(world, "a", "{'spec':{'agent':{'image':'r/y:2'}}}");
    sim_user_cordon(world, world->nodes[0].name, true);
    story_suspend(world, false);
    sim_sleep(world, STEP_MS);
    char *manifest cc_cleanup(cc_free_p) = cc_take(vm->late.manifest);

    if (manifest)
        cc_memory_registry_put_tag(world->store, vm->name, CC_TAG_HIBERNATE, manifest);
    else if (world->options->crash_call == 0)
        sim_violation(world, "c", "no write of %s was held back", vm->name);
    sim_user_cordon(world, world->nodes[0].name, false);
    story_settle(world);
    story_delete_set(world);
}

/* The late write is of the guest before an image edit. It arrives after the operator has created the pod. */
void story_late_write_of_old_image(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.releases = true, .policy = "never"});
    struct sim_vm *vm = sim_ledger_of_pod(world, "a-0");

    world->late_writes = 1;
    suspend(world, true);
    sim_ledger_permit_set(world, "a", "its image was edited");
    sim_user_patch_set(world, "a", "{'spec':{'agent':{'image':'r/y:2'}}}");
    suspend(world, false);
    suspend(world, true);
    uint64_t memory = vm->value;

    sim_user_cordon(world, world->nodes[0].name, true);
    story_suspend(world, false);
    sim_sleep(world, STEP_MS);
    sim_late_write_deliver(world, vm);
    if (world->options->crash_call == 0 && !*vm->late.displaced)
        sim_violation(world, "c", "the late write of %s has not arrived", vm->name);
    sim_user_cordon(world, world->nodes[0].name, false);
    story_settle(world);
    story_expect_memory(world, "a-0", memory);
    story_delete_set(world);
}
