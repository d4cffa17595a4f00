/* Stories of the operator's own late writes: the removal of a tag by its name, and rollbacks. */
#include "base/alloc.h"
#include "base/json.h"
#include "late_requests.h"
#include "meta/keys.h"
#include "oci/reference.h"
#include "scenarios.h"

#define WORK_MS 10000

/* A user's tag shares the manifest, so :hibernate cannot be deleted by its digest. */
CC_YIELDS static void resume_with_late_removal(struct sim_world *world, bool needs_tombstone) {
    story_create(world, &(struct sim_set_spec){.releases = true, .policy = "never"});
    story_suspend(world, true);
    story_settle(world);
    const char *vm_name = sim_ledger_of_pod(world, "a-0")->name;
    char *manifest cc_cleanup(cc_free_p) = story_tagged_manifest(world, vm_name);

    if (manifest)
        cc_memory_registry_put_tag(world->store, vm_name, "mine", manifest);
    cc_memory_registry_manner(world->store)->refuse_tag_delete = needs_tombstone;
    world->late_order = needs_tombstone ? (struct sim_late_order){SIM_REGISTRY_LATE_PUT, "PUT", CC_TAG_HIBERNATE}
                                        : (struct sim_late_order){SIM_REGISTRY_LATE_DELETE, "DELETE", CC_TAG_HIBERNATE};
    story_suspend(world, false);
    sim_sleep(world, WORK_MS);
}

CC_YIELDS static void resume_and_end(struct sim_world *world) {
    sim_sleep(world, SIM_LATE_MAX_MS);
    story_settle(world);
    story_suspend(world, false);
    story_settle(world);
    story_delete_set(world);
}

void story_late_untag(struct sim_world *world) {
    resume_with_late_removal(world, false);
    sim_daemon_kill(&world->operators[0], "so that only the set tells of its request");
    story_suspend(world, true);
    resume_and_end(world);
}

void story_late_tombstone(struct sim_world *world) {
    json_t *patch cc_cleanup(cc_json_decref_p) =
        sim_json("{'metadata':{'annotations':{'" CC_KEY_HIBERNATE "':'true'}}}");

    resume_with_late_removal(world, true);
    sim_user_send(world, "PATCH", "/api/v1/namespaces/" SIM_NAMESPACE "/pods/a-0", "application/merge-patch+json",
                  patch);
    story_suspend(world, true);
    resume_and_end(world);
}

CC_YIELDS static void roll_back_twice(struct sim_world *world, bool releases) {
    story_create(world, &(struct sim_set_spec){.releases = releases, .policy = "never"});
    sim_user_snapshot(world, "s", "CocoonSet", "a", 0);
    story_settle(world);
    sim_user_snapshot(world, "t", "CocoonSet", "a", 0);
    story_suspend(world, true);
    story_settle(world);
    world->late_order = (struct sim_late_order){SIM_REGISTRY_LATE_PUT, "PUT", CC_TAG_HIBERNATE};
    sim_user_restore(world, "a", "s");
    story_settle(world);
    sim_user_restore(world, "a", "t");
    story_settle(world);
    sim_late_write_deliver(world, sim_ledger_of_pod(world, "a-0"));
    resume_and_end(world);
}

void story_two_rollbacks(struct sim_world *world) {
    roll_back_twice(world, false);
}

void story_two_rollbacks_released(struct sim_world *world) {
    roll_back_twice(world, true);
}

void story_edit_after_late_delete(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.releases = true, .policy = "never"});
    story_suspend(world, true);
    story_settle(world);
    world->late_order = (struct sim_late_order){SIM_REGISTRY_LATE_DELETE, "DELETE", ""};
    story_suspend(world, false);
    sim_sleep(world, WORK_MS);
    story_suspend(world, true);
    sim_sleep(world, WORK_MS);
    const char *vm_name = sim_ledger_of_pod(world, "a-0")->name;
    char *manifest cc_cleanup(cc_free_p) = story_tagged_manifest(world, vm_name);

    /* So that the manifest outlasts the discard. */
    if (manifest)
        cc_memory_registry_put_tag(world->store, vm_name, "mine", manifest);
    sim_user_cordon(world, "node-0", true);
    sim_ledger_permit_set(world, "a", "its image was edited");
    sim_user_patch_set(world, "a", "{'spec':{'suspend':false,'agent':{'image':'r/y:2'}}}");
    sim_sleep(world, WORK_MS);
    if (world->options->crash_call == 0 && sim_ledger_tag_value(world, vm_name) != 0)
        sim_violation(world, "d", "the discarded snapshot of %s is behind its tag again", vm_name);
    sim_user_cordon(world, "node-0", false);
    resume_and_end(world);
}
