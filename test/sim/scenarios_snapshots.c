/* Scenarios in which a snapshot is the only copy of a guest, and the operator must keep it unless a user says
 * otherwise. */
#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"
#include "scenarios.h"

#define FAILING_MS ((int64_t)20 * 60 * 1000)

static const char *const PODS[] = {"a-0", "a-1", "a-tb"};
#define POD_COUNT CC_ARRAY_LENGTH(PODS)

CC_YIELDS static void suspended_family(struct sim_world *world, uint64_t ret_memory[POD_COUNT]) {
    story_create(world, &(struct sim_set_spec){.replicas = 1, .has_toolbox = true, .policy = "always"});
    story_suspend(world, true);
    story_settle(world);
    for (size_t i = 0; i < POD_COUNT; i++)
        ret_memory[i] = story_memory(world, PODS[i]);
}

CC_YIELDS static void expect_all_resumed(struct sim_world *world, const uint64_t memory[POD_COUNT]) {
    story_settle(world);
    for (size_t i = 0; i < POD_COUNT; i++)
        story_expect_memory(world, PODS[i], memory[i]);
    story_delete_set(world);
}

/* The set is resumed while its host is away. The Node, and with it the pods, go while no operator runs. */
void story_vanished_over_a_restart(struct sim_world *world) {
    uint64_t memory[POD_COUNT];

    suspended_family(world, memory);
    struct sim_daemon *node = &world->nodes[story_index_of(world, "a-1")];
    node->is_cut_off = true;
    story_suspend(world, false);
    sim_sleep(world, 10000);
    world->operators[0].restart_ms = 150000;
    sim_daemon_kill(&world->operators[0], "to miss the deletion of the pods");
    sim_user_delete_node(world, node->name);
    sim_sleep(world, 300000);
    node->is_cut_off = false;
    expect_all_resumed(world, memory);
}

static int deny_everything(void *ctx, enum cc_registry_op op, const char *repository, const char *reference,
                           struct cc_err *err) {
    (void)ctx;
    (void)op;
    return cc_err_set(err, CC_NOT_FOUND, "%s:%s is unknown", repository, cc_text_or(reference, ""));
}

/* The node finds no tag, so only the operator's mark on the new pod keeps it from booting fresh. */
void story_returns_without_a_tag(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.has_toolbox = true});
    story_suspend(world, true);
    story_settle(world);
    uint64_t memory = story_memory(world, "a-tb");

    sim_user_delete_pod(world, "a-tb");
    story_settle(world);
    story_suspend(world, false);
    for (int i = 0; i < 1000 && !sim_pod(world, "a-tb"); i++)
        sim_sleep(world, 10);
    if (sim_pod(world, "a-tb") && cc_text_is_empty(story_node_of(world, "a-tb"))) {
        world->operators[0].restart_ms = 30000;
        sim_daemon_kill(&world->operators[0], "to miss that the tag is absent");
        cc_memory_registry_set_hook(world->store, deny_everything, NULL);
        sim_sleep(world, 5000);
        cc_memory_registry_set_hook(world->store, NULL, NULL);
    }
    story_settle(world);
    story_expect_memory(world, "a-tb", memory);
    story_delete_set(world);
}

/* The operator's cache still shows the failure when the longest delay before a rebuild ends. */
void story_recovered_unseen(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){0});
    fake_host_fail_always(world->hosts[0], "vm clone", (struct fake_fault){.kind = FAKE_FAIL});
    sim_user_patch_set(world, "a", "{'spec':{'agent':{'replicas':1}}}");
    sim_sleep(world, 13000);
    world->operators[0].held = "/pods";
    fake_host_clear_faults(world->hosts[0]);
    sim_sleep(world, 45000);
    world->operators[0].held = NULL;
    story_settle(world);
    story_delete_set(world);
}

/* Sub-agents and toolboxes are judged only beside a Ready main, so the main resumes and the others do not. */
CC_YIELDS static void fail_wakes_beside_the_main(struct sim_world *world, uint64_t ret_memory[POD_COUNT]) {
    suspended_family(world, ret_memory);
    sim_user_hibernate(world, "a-1", "Hibernate");
    sim_user_hibernate(world, "a-tb", "Hibernate");
    sim_sleep(world, 30000);
    story_suspend(world, false);
    story_settle(world);
    fake_host_fail_always(world->hosts[0], "vm clone", (struct fake_fault){.kind = FAKE_FAIL});
    sim_user_delete_hibernation(world, "a-1");
    sim_user_delete_hibernation(world, "a-tb");
}

void story_wake_fails_for_long(struct sim_world *world) {
    uint64_t memory[POD_COUNT];

    fail_wakes_beside_the_main(world, memory);
    sim_sleep(world, FAILING_MS / 2);
    sim_daemon_kill(&world->operators[0], "to forget when the wakes began");
    sim_sleep(world, FAILING_MS / 2);
    for (size_t i = 1; i < POD_COUNT; i++)
        if (*sim_annotation(sim_pod(world, PODS[i]), CC_KEY_DEAD_LETTER))
            sim_violation(world, "c", "pod %s was rebuilt and parked because its wake failed", PODS[i]);
    fake_host_clear_faults(world->hosts[0]);
    expect_all_resumed(world, memory);
}

/* Only the annotated pod starts again; the other one resumes after the repair. */
void story_discarded(struct sim_world *world) {
    json_t *patch cc_cleanup(cc_json_decref_p) =
        sim_json("{'metadata':{'annotations':{'" CC_KEY_DISCARD_SNAPSHOT "':'true'}}}");
    uint64_t memory[POD_COUNT];

    fail_wakes_beside_the_main(world, memory);
    sim_sleep(world, 120000);
    struct sim_vm *vm = sim_ledger_of_pod(world, "a-1");
    sim_ledger_permit(world, vm, "its user discarded its snapshot");
    fake_kube_request(world->api, "PATCH", "/api/v1/namespaces/" SIM_NAMESPACE "/pods/a-1",
                      "application/merge-patch+json", patch, NULL);
    sim_sleep(world, 180000);
    if (sim_ledger_tag_value(world, vm->name) > 0)
        sim_violation(world, "f", "the snapshot of %s is still there 3 minutes after it was discarded", vm->name);
    fake_host_clear_faults(world->hosts[0]);
    story_settle(world);
    story_expect_memory(world, "a-tb", memory[2]);
    story_delete_set(world);
}

/* On a registry that deletes by digest only, where the two tags of one manifest need a tombstone. */
void story_kept_as_latest(struct sim_world *world) {
    uint64_t memory[POD_COUNT];

    cc_memory_registry_manner(world->store)->refuse_tag_delete = true;
    suspended_family(world, memory);
    story_delete_set(world);
    for (size_t i = 0; i < POD_COUNT; i++) {
        const char *vm_name = sim_ledger_of_pod(world, PODS[i])->name;
        if (sim_ledger_latest_value(world, vm_name) < memory[i])
            sim_violation(world, "c", "%s:latest does not hold memory %llu", vm_name, (unsigned long long)memory[i]);
    }
}
