/* Guests that are removed while their host is dead. */
#include "base/json.h"
#include "base/text.h"
#include "failover_steps.h"
#include "meta/state_loss.h"
#include "oci/reference.h"
#include "scenarios.h"

/* Whether a tag with that prefix has the memory. */
static bool is_kept_under(struct sim_world *world, const char *vm_name, const char *prefix, uint64_t memory) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist tags = {0};
    bool is_kept = false;

    cc_memory_registry_tags(world->store, vm_name, &arena, &tags);
    for (size_t i = 0; i < tags.count; i++)
        is_kept |=
            cc_text_starts_with(tags.items[i], prefix) && sim_ledger_value_at(world, vm_name, tags.items[i]) == memory;
    return memory > 0 && is_kept;
}

CC_YIELDS static void deleted_on_a_dead_host(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.releases = true, .policy = "until-deleted"});
    failover_hibernate_and_resume(world);
    uint64_t memory = failover_base_of(world, "a-0");
    size_t host = failover_lose_host_of(world, "a-0");

    sim_user_delete_pod(world, "a-0");
    failover_expect_fresh(world, "a-0", failover_complete(world, host));
    failover_expect_loss(world, "a-0", host, CC_LOSS_POD_REPLACED, "kubectl cocoon restore");
    failover_expect(world, is_kept_under(world, failover_name_of(world, "a-0"), CC_TAG_SNAPSHOT_PREFIX, memory),
                    "a CocoonSnapshot has the base of the deleted pod");
    json_t *kept cc_cleanup(cc_json_decref_p) = sim_snapshots(world);

    for (size_t i = 0; i < json_array_size(kept); i++)
        sim_user_delete_snapshot(world, cc_json_text(cc_json_member(json_array_get(kept, i), "metadata"), "name"));
    story_settle(world);
    failover_expect(world, !is_kept_under(world, failover_name_of(world, "a-0"), "discarded-", memory),
                    "the copy's tag goes with it");
    failover_hibernate_and_resume(world);
    memory = failover_base_of(world, "a-0");
    host = failover_lose_host_of(world, "a-0");
    sim_user_force_pod(world, "a-0");
    sim_sleep(world, AWAY_MS);
    failover_bring_back(world, host);
    failover_expect(world, is_kept_under(world, failover_name_of(world, "a-0"), CC_TAG_SNAPSHOT_PREFIX, memory),
                    "a CocoonSnapshot has the base of the pod that was deleted by force");
    story_delete_set(world);
}

CC_YIELDS static void scaled_down_on_a_dead_host(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.replicas = 1, .policy = "until-deleted"});
    failover_hibernate_and_resume(world);
    uint64_t memory = failover_base_of(world, "a-1");
    size_t host = failover_lose_host_of(world, "a-1");

    sim_user_patch_set(world, "a", "{'spec':{'agent':{'replicas':0}}}");
    sim_forfeit_unwanted(world, "a", "it was scaled away");
    failover_complete(world, host);
    failover_expect(world, is_kept_under(world, failover_name_of(world, "a-1"), CC_TAG_SNAPSHOT_PREFIX, memory),
                    "a CocoonSnapshot has the base of the sub-agent");
    story_delete_set(world);
}

CC_YIELDS static void set_deleted_on_a_dead_host(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "always"});
    failover_hibernate_and_resume(world);
    uint64_t memory = failover_base_of(world, "a-0");
    size_t host = failover_lose_host_of(world, "a-0");

    sim_user_delete_set(world, "a");
    failover_complete(world, host);
    failover_expect(world, is_kept_under(world, failover_name_of(world, "a-0"), CC_TAG_PREVIOUS, memory),
                    "a kept tag has the base");
}

SIM_SCENARIOS = {
    {"base-of-deleted-pod", "the base of a pod that is deleted on a dead host is kept", 2, deleted_on_a_dead_host},
    {"base-of-scaled-down", "so is that of a sub-agent that is scaled away", 2, scaled_down_on_a_dead_host},
    {"base-of-deleted-set", "so is that of a deleted set whose policy keeps its guests", 2, set_deleted_on_a_dead_host},
};
