/* Stories of namespaces whose quota is used up. */
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "oci/reference.h"
#include "quotas.h"
#include "scenarios.h"

#define WAIT_MS 120000
#define INTERVAL_S 30

void story_quota_of_pods(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.releases = true});
    story_suspend(world, true);
    story_settle(world);
    sim_quota_set(world, SIM_QUOTA_PODS, 0);
    story_suspend(world, false);
    sim_sleep(world, WAIT_MS);
    sim_quota_remove(world, SIM_QUOTA_PODS);
    story_settle(world);
    story_delete_set(world);
}

void story_quota_at_rollback(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    sim_user_snapshot(world, "s", "CocoonSet", "a", 0);
    story_settle(world);
    sim_quota_set(world, SIM_QUOTA_SNAPSHOTS, 0);
    sim_user_restore(world, "a", "s");
    story_settle(world);
    story_delete_set(world);
}

static int refuse_hibernate_tag(void *ctx CC_UNUSED, enum cc_registry_op op, const char *repository CC_UNUSED,
                                const char *reference, struct cc_err *err) {
    return op == CC_REGISTRY_PUT_MANIFEST && cc_text_equal(reference, CC_TAG_HIBERNATE)
               ? cc_err_set(err, CC_UNAVAILABLE, "refused")
               : 0;
}

void story_quota_amid_rollback(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    sim_user_snapshot(world, "s", "CocoonSet", "a", 0);
    story_suspend(world, true);
    story_settle(world);
    cc_memory_registry_set_hook(world->store, refuse_hibernate_tag, NULL);
    sim_user_restore(world, "a", "s");
    sim_sleep(world, 10000);
    char *kept cc_cleanup(cc_free_p) = cc_xstrdup(cc_text_or(
        cc_json_text(cc_json_path(sim_set(world, "a"), "status", "restore", NULL), "replacedSnapshotName"), "none"));

    world->quotas[SIM_QUOTA_SNAPSHOTS] = (struct sim_quota){.is_set = true};
    sim_user_delete_snapshot(world, kept);
    sim_sleep(world, 1000);
    cc_memory_registry_set_hook(world->store, NULL, NULL);
    story_suspend(world, false);
    story_settle(world);
    story_delete_set(world);
}

void story_quota_of_checkpoints(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    const struct sim_vm *vm = sim_ledger_of_pod(world, "a-0");

    sim_quota_set(world, SIM_QUOTA_SNAPSHOTS, 2);
    sim_user_checkpoints(world, "a", INTERVAL_S, 3);
    sim_sleep(world, WAIT_MS);
    uint64_t memory = vm->value;

    sim_user_checkpoints(world, "a", INTERVAL_S, 1);
    for (int64_t ms = 0; ms < STORY_SETTLE_MS && vm->lineage.checkpoint < memory; ms += 1000)
        sim_sleep(world, 1000);
    if (vm->lineage.checkpoint < memory)
        sim_violation(world, "j", "no checkpoint is taken, although `keep` fits the quota now");
    story_delete_set(world);
}

static bool is_in_registry(struct sim_world *world, const char *vm_name, uint64_t memory) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist tags = {0};

    cc_memory_registry_tags(world->store, vm_name, &arena, &tags);
    for (size_t i = 0; i < tags.count; i++)
        if (sim_ledger_value_at(world, vm_name, tags.items[i]) == memory)
            return true;
    return false;
}

void story_quota_at_damaged_discard(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.releases = true, .policy = "never"});
    story_suspend(world, true);
    story_settle(world);
    const char *vm_name = sim_ledger_of_pod(world, "a-0")->name;
    char *text cc_cleanup(cc_free_p) = story_tagged_manifest(world, vm_name);
    json_t *manifest cc_cleanup(cc_json_decref_p) = json_loads(text, 0, NULL);

    sim_quota_set(world, SIM_QUOTA_SNAPSHOTS, 0);
    sim_user_patch_set(world, "a", "{'spec':{'suspend':false,'agent':{'image':'r/y:2'}}}");
    sim_ledger_permit_set(world, "a", "its image was edited");
    cc_memory_registry_drop_blob(world->store, vm_name, cc_json_text(cc_json_member(manifest, "config"), "digest"));
    sim_ledger_forget_tags(world);
    story_settle(world);
    story_delete_set(world);
}

void story_quota_at_discard(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.releases = true, .policy = "never"});
    story_suspend(world, true);
    story_settle(world);
    uint64_t memory = story_memory(world, "a-0");

    sim_quota_set(world, SIM_QUOTA_SNAPSHOTS, 0);
    sim_user_patch_set(world, "a", "{'spec':{'suspend':false,'agent':{'image':'r/y:2'}}}");
    sim_ledger_permit_set(world, "a", "its image was edited");
    story_settle(world);
    if (!is_in_registry(world, sim_ledger_of_pod(world, "a-0")->name, memory))
        sim_violation(world, "a", "a full quota has cost the discarded guest");
    story_delete_set(world);
}

/* The caller frees it. NULL = there is none. */
static char *name_of_replaced(const struct sim_world *world) {
    json_t *all cc_cleanup(cc_json_decref_p) = sim_snapshots(world);

    for (size_t i = 0; i < json_array_size(all); i++) {
        const char *name = cc_json_text(cc_json_member(json_array_get(all, i), "metadata"), "name");
        if (cc_text_contains(name, "-replaced-"))
            return cc_xstrdup(name);
    }
    return NULL;
}

void story_rollback_to_the_kept_state(struct sim_world *world) {
    char *kept cc_cleanup(cc_free_p) = NULL;

    story_create(world, &(struct sim_set_spec){.policy = "never"});
    sim_user_snapshot(world, "s", "CocoonSet", "a", 0);
    story_suspend(world, true);
    story_settle(world);
    cc_memory_registry_set_hook(world->store, refuse_hibernate_tag, NULL);
    world->operators[0].slow_write_ms = 1000;
    sim_user_restore(world, "a", "s");
    for (int i = 0; i < 100 && !kept; i++) {
        sim_sleep(world, 100);
        kept = name_of_replaced(world);
    }
    sim_user_restore(world, "a", kept);
    sim_sleep(world, 20000);
    sim_user_delete_snapshot(world, cc_text_or(kept, "none"));
    sim_sleep(world, 2000);
    cc_memory_registry_set_hook(world->store, NULL, NULL);
    story_suspend(world, false);
    story_settle(world);
    story_delete_set(world);
}
