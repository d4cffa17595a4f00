/* Stories of pods and sets that are created or deleted at an unexpected time. */
#include "backups.h"
#include "base/alloc.h"
#include "base/json.h"
#include "late_requests.h"
#include "meta/keys.h"
#include "meta/vm_spec.h"
#include "oci/reference.h"
#include "scenarios.h"
#include "scenarios_node_writes.h"

#define WORK_MS 20000
#define LATENCY_MS 100
#define EVICTION_MS 75000 /* without an operator */
#define CLOCK_STEP_S 900

CC_YIELDS static void suspend(struct sim_world *world, bool on) {
    story_suspend(world, on);
    story_settle(world);
}

void story_latest_of_earlier_set(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "always"});
    story_delete_set(world);
    world->clock.wall_offset_ns -= CLOCK_STEP_S * CC_NS_PER_S;
    sim_user_create_set(world, "a", &(struct sim_set_spec){.image = STORY_IMAGE, .policy = "always"});
    story_settle(world);
    suspend(world, true);
    story_delete_set(world);
}

void story_late_recovery(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "always"});
    suspend(world, true);
    json_t *backup cc_cleanup(cc_json_decref_p) = sim_backup_take(world, "a");

    suspend(world, false);
    story_delete_set(world);
    world->late_order = (struct sim_late_order){SIM_REGISTRY_LATE_PUT, "PUT", CC_TAG_HIBERNATE};
    sim_backup_restore(world, backup, true);
    sim_sleep(world, WORK_MS);
    suspend(world, true);
    sim_late_write_deliver(world, sim_ledger_of_pod(world, "a-0"));
    story_delete_set(world);
}

/* Its successor does not know of the request. */
CC_YIELDS static void kill_operator_at_timeout(struct sim_world *world) {
    world->latency_max_ms = LATENCY_MS;
    for (int ms = 0; ms < WORK_MS && world->late_order.method; ms++)
        sim_sleep(world, 1);
    world->latency_max_ms = 0;
    if (world->late_order.method && world->options->crash_call == 0)
        sim_violation(world, "f", "the request that this story delays was never sent");
    world->late_order.method = NULL;
    sim_daemon_kill(&world->operators[0], "before it repeats its request");
}

CC_YIELDS static void create_twice(struct sim_world *world, const struct sim_set_spec *spec) {
    world->late_order = (struct sim_late_order){SIM_KUBE_LATE, "POST", CC_KEY_VM_NAME};
    sim_ledger_add_set(world, "a");
    sim_user_create_set(world, "a", spec);
    kill_operator_at_timeout(world);
    story_await_phase(world, "Running", SIM_LATE_MAX_MS);
}

void story_late_create_local(struct sim_world *world) {
    story_lose_registry(world);
    create_twice(world, &(struct sim_set_spec){.image = STORY_IMAGE});
    char *node cc_cleanup(cc_free_p) = cc_xstrdup(story_node_of(world, "a-0"));

    sim_user_drain(world, node);
    for (int ms = 0; ms < WORK_MS && !*sim_annotation(sim_pod(world, "a-0"), CC_KEY_EVICTION_RECORDED); ms++)
        sim_sleep(world, 1);
    world->operators[0].held = "/pods";
    sim_sleep(world, SIM_LATE_MAX_MS);
    world->operators[0].held = NULL;
    sim_user_cordon(world, node, false);
    story_settle(world);
    story_delete_set(world);
}

void story_late_create_deleted(struct sim_world *world) {
    create_twice(world, &(struct sim_set_spec){.image = STORY_IMAGE, .policy = "always"});
    sim_user_delete_set(world, "a");
    while (world->late_requests && sim_pod(world, "a-0"))
        sim_sleep(world, LATENCY_MS);
    if (world->late_requests && world->options->crash_call == 0)
        sim_violation(world, "c", "a late create can boot a-0 again, and that guest would replace its :latest");
    story_delete_set(world);
}

/* As in a foreground deletion, it is not the operator that deletes the pod. The set waits for the late one. */
void story_late_create_latest(struct sim_world *world) {
    create_twice(world, &(struct sim_set_spec){.image = STORY_IMAGE, .policy = "always"});
    const char *vm_name = sim_ledger_of_pod(world, "a-0")->name;

    sim_user_delete_set(world, "a");
    sim_user_delete_pod(world, "a-0");
    world->operators[0].is_cut_off = true;
    sim_sleep(world, WORK_MS);
    uint64_t saved = sim_ledger_latest_value(world, vm_name);

    sim_sleep(world, SIM_LATE_MAX_MS);
    world->operators[0].is_cut_off = false;
    story_settle(world);
    if (saved > 0)
        story_expect_kept(world, vm_name, saved);
    else if (world->options->crash_call == 0)
        sim_violation(world, "f", "the first guest of this story was never saved");
}

void story_late_first_create(struct sim_world *world) {
    create_twice(world,
                 &(struct sim_set_spec){.image = STORY_IMAGE, .node = "node-0", .releases = true, .policy = "never"});
    story_suspend(world, true);
    story_await_phase(world, "Suspended", WORK_MS);
    world->operators[0].held = "/pods";
    sim_sleep(world, SIM_LATE_MAX_MS);
    sim_user_evict_pod(world, "a-0");
    sim_sleep(world, EVICTION_MS);
    sim_daemon_kill(&world->operators[0], "so that it never sees that pod run");
    world->operators[0].held = NULL;
    story_pin_away_from(world, "node-0");
    suspend(world, false);
    story_delete_set(world);
}

void story_late_release(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.releases = true, .policy = "never"});
    world->late_order = (struct sim_late_order){SIM_KUBE_LATE, "DELETE", "preconditions"};
    story_suspend(world, true);
    kill_operator_at_timeout(world);
    suspend(world, false);
    story_delete_set(world);
}

void story_late_resume(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    suspend(world, true);
    world->late_order = (struct sim_late_order){SIM_KUBE_LATE, "PATCH", CC_KEY_HIBERNATE "\":null"};
    story_suspend(world, false);
    sim_sleep(world, WORK_MS);
    story_suspend(world, true);
    bool is_suspended = story_await_phase(world, "Suspended", WORK_MS);

    world->operators[0].held = "/pods";
    sim_sleep(world, SIM_LATE_MAX_MS);
    if (is_suspended && world->options->crash_call == 0 &&
        sim_ledger_is_live(world, sim_ledger_of_pod(world, "a-0")->name))
        sim_violation(world, "c", "a request that had timed out has resumed a guest of a suspended set");
    world->operators[0].held = NULL;
    story_delete_set(world);
}

void story_deleted_evicted_unseen(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "always"});
    sim_user_patch_set(world, "a", "{'spec':{'agent':{'replicas':1}}}");
    world->operators[0].held = "/pods";
    story_await_state(world, "a-1", CC_STATE_READY);
    world->operators[0].is_cut_off = true;
    world->operators[0].held = NULL;
    sim_user_evict_pod(world, "a-1");
    story_await_state(world, "a-1", CC_STATE_HIBERNATED);
    sim_user_delete_set(world, "a");
    for (int ms = 0; ms < STORY_SETTLE_MS && sim_pod(world, "a-1"); ms += WORK_MS)
        sim_sleep(world, WORK_MS);
    world->operators[0].is_cut_off = false;
    sim_daemon_kill(&world->operators[0], "so that it never sees that pod");
    story_settle(world);
}

/* A user's tag on the same manifest makes the CocoonHibernation remove :hibernate by its name. */
CC_YIELDS static void wake_with_late_removal(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.releases = true, .policy = "never"});
    sim_user_hibernate(world, "a-0", "Hibernate");
    story_settle(world);
    const char *vm_name = sim_ledger_of_pod(world, "a-0")->name;
    char *manifest cc_cleanup(cc_free_p) = story_tagged_manifest(world, vm_name);
    json_t *resume cc_cleanup(cc_json_decref_p) =
        sim_json("{'metadata':{'annotations':{'" CC_KEY_HIBERNATE "':null}}}");

    if (manifest)
        cc_memory_registry_put_tag(world->store, vm_name, "mine", manifest);
    cc_memory_registry_manner(world->store)->refuse_tag_delete = false;
    world->late_order = (struct sim_late_order){SIM_REGISTRY_LATE_DELETE, "DELETE", CC_TAG_HIBERNATE};
    sim_daemon_kill(&world->operators[0], "so that the set does not take part in the wake");
    sim_user_hibernate(world, "a-0", "Wake");
    sim_user_send(world, "PATCH", "/api/v1/namespaces/" SIM_NAMESPACE "/pods/a-0", "application/merge-patch+json",
                  resume);
    kill_operator_at_timeout(world);
    sim_sleep(world, WORK_MS);
}

void story_late_wake_untag(struct sim_world *world) {
    wake_with_late_removal(world);
    sim_user_delete_hibernation(world, "a-0");
    story_suspend(world, true);
    sim_sleep(world, SIM_LATE_MAX_MS);
    story_settle(world);
    suspend(world, false);
    story_delete_set(world);
}

void story_late_write_scaled_away(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.replicas = 1, .policy = "always"});
    world->late_writes = 1;
    sim_user_hibernate(world, "a-1", "Hibernate");
    story_settle(world);
    sim_user_hibernate(world, "a-1", "Wake");
    story_settle(world);
    sim_user_hibernate(world, "a-1", "Hibernate");
    story_settle(world);
    sim_late_write_deliver(world, sim_ledger_of_pod(world, "a-1"));
    sim_ledger_permit(world, sim_ledger_of_pod(world, "a-1"), "its set was scaled down");
    sim_user_patch_set(world, "a", "{'spec':{'agent':{'replicas':0}}}");
    sim_sleep(world, WORK_MS);
    story_suspend(world, true);
    sim_sleep(world, WORK_MS);
    sim_user_delete_hibernation(world, "a-1");
    story_delete_set(world);
}

void story_late_create_unseen(struct sim_world *world) {
    struct sim_daemon *leader = &world->operators[0];

    create_twice(world, &(struct sim_set_spec){.image = STORY_IMAGE, .policy = "never"});
    sim_sleep(world, SIM_LATE_MAX_MS - WORK_MS);
    leader->slow_registry_ms = WORK_MS;
    story_suspend(world, true);
    story_await_state(world, "a-0", CC_STATE_HIBERNATED);
    sim_sleep(world, 10 * LATENCY_MS);
    leader->held = "/pods";
    leader->slow_registry_ms = 0;
    sim_user_delete_pod(world, "a-0");
    sim_sleep(world, 2 * WORK_MS);
    leader->held = NULL;
    story_settle(world);
    suspend(world, false);
    story_delete_set(world);
}
