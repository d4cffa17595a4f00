/* Stories of guests that are cloned from an image of the registry. */
#include <stdio.h>

#include "base/alloc.h"
#include "base/json.h"
#include "oci/reference.h"
#include "scenarios.h"
#include "support/node/fake_host_internal.h"
#include "tag_clones.h"

#define CLONE_STEP_MS 20000

void story_clone_family(struct sim_world *world, int replicas, bool has_toolbox) {
    sim_bases_put(world);
    sim_ledger_add_set(world, "a");
    sim_user_create_set(
        world, "a",
        &(struct sim_set_spec){.replicas = replicas, .has_toolbox = has_toolbox, .image = STORY_BASE_IMAGE});
    story_settle(world);
}

/* It wakes as what it was, on whatever node, and begins anew when its image is another. */
void story_clone(struct sim_world *world) {
    story_clone_family(world, 1, true);
    uint64_t memory = story_memory(world, "a-0");
    story_suspend(world, true);
    story_settle(world);
    story_suspend(world, false);
    story_settle(world);
    story_expect_memory(world, "a-0", memory);
    memory = story_memory(world, "a-0");
    story_pin_away_from(world, story_node_of(world, "a-0"));
    story_settle(world);
    story_expect_memory(world, "a-0", memory);
    char *boxes cc_cleanup(cc_free_p) = sim_toolboxes_text(true, false, sim_other_image(STORY_BASE_IMAGE));
    char *patch cc_cleanup(cc_free_p) =
        cc_xasprintf("{'spec':{'agent':{'image':'%s'},'toolboxes':%s}}", sim_other_image(STORY_BASE_IMAGE), boxes);
    sim_ledger_permit_set(world, "a", "its image was edited");
    sim_user_patch_set(world, "a", patch);
    story_settle(world);
    story_delete_set(world);
}

CC_YIELDS static void clone_tag(struct sim_world *world, const char *tag) {
    if (sim_clone_tag(world, sim_ledger_of_pod(world, "a-0"), tag, CLONE_STEP_MS) == 0 &&
        world->options->crash_call == 0)
        sim_violation(world, "f", "the clone of :%s has not started", tag);
    story_settle(world);
}

/* The host of a hibernated guest pulls that guest's older :latest for another set. */
void story_clone_of_latest(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.releases = true, .policy = "always"});
    const struct sim_vm *vm = sim_ledger_of_pod(world, "a-0");

    sim_user_delete_pod(world, vm->pod);
    story_settle(world);
    story_suspend(world, true);
    story_settle(world);
    for (struct fake_snapshot *copy = world->hosts[0]->snapshots; copy; copy = world->hosts[0]->snapshots)
        fake_snapshot_drop(world->hosts[0], copy);
    clone_tag(world, CC_TAG_LATEST);
    story_suspend(world, false);
    story_settle(world);
    story_delete_set(world);
}

CC_YIELDS static void clone_snapshot(struct sim_world *world, bool is_suspended) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    sim_user_snapshot(world, "s", "CocoonSet", "a", 0);
    story_settle(world);
    char *tag cc_cleanup(cc_free_p) =
        cc_xstrdup(cc_json_text(cc_json_member(sim_snapshot(world, "s"), "status"), "tag"));

    if (is_suspended) {
        story_suspend(world, true);
        story_settle(world);
    }
    clone_tag(world, tag);
    if (is_suspended)
        story_suspend(world, false);
    sim_user_delete_snapshot(world, "s");
    story_settle(world);
    story_delete_set(world);
}

void story_clone_of_snapshot(struct sim_world *world) {
    clone_snapshot(world, false);
}

/* The host's copy of the guest is newer than the tag, and neither may take the place of the other. */
void story_clone_beside_copy(struct sim_world *world) {
    clone_snapshot(world, true);
}
