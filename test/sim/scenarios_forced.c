/* Stories of a node that is cut off and given up: its Node is deleted, its pods go by force, and then it comes back. */
#include "scenarios.h"
#include "scenarios_node_writes.h"

#define AWAY_MS 150000 /* longer than its pods need to go on elsewhere, also when a call hangs */

static struct sim_daemon *node_of_main(struct sim_world *world) {
    return &world->nodes[story_index_of(world, "a-0")];
}

CC_YIELDS static void give_up(struct sim_world *world, struct sim_daemon *node) {
    node->is_cut_off = true;
    sim_user_delete_node(world, node->name);
    sim_sleep(world, AWAY_MS);
}

/* To the registry first, for longer than the pause between two tries of what it owes. */
CC_YIELDS static void come_back(struct sim_world *world, struct sim_daemon *node) {
    node->sees_registry = true;
    sim_sleep(world, 400000);
    node->is_cut_off = false;
    sim_sleep(world, 60000);
    story_settle(world);
}

CC_YIELDS static void wake_and_end(struct sim_world *world) {
    story_suspend(world, false);
    story_settle(world);
    story_delete_set(world);
}

/* It still owes a hibernate. */
void story_late_push(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){0});
    struct sim_daemon *node = node_of_main(world);

    node->is_unpushed = true;
    story_suspend(world, true);
    sim_sleep(world, 5000);
    give_up(world, node);
    node->is_unpushed = false;
    come_back(world, node);
    wake_and_end(world);
}

/* Its remove hangs and then has done nothing: the guest runs on, so it would take its tag back. */
void story_late_rollback(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){0});
    struct sim_daemon *node = node_of_main(world);

    fake_host_fail_nth(world->hosts[node->index], "vm rm", 1,
                       (struct fake_fault){.kind = FAKE_HANG, .delay_ms = 60000});
    story_suspend(world, true);
    sim_sleep(world, 5000);
    node->sees_registry = true;
    give_up(world, node);
    come_back(world, node);
    wake_and_end(world);
}

/* Its agent was down, so the old main and its baseline stay. The VM is removed by hand when the new pod asks for it. */
void story_stray(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.replicas = 1});
    struct sim_daemon *node = node_of_main(world);

    sim_daemon_kill(node, "to be away");
    give_up(world, node);
    node->is_cut_off = false;
    story_settle(world);
    story_pin_away_from(world, story_node_of(world, "a-0"));
    story_settle(world);
    sim_user_patch_set(world, "a", "{'spec':{'agent':{'replicas':2}}}");
    story_settle(world);
    story_delete_set(world);
}

void story_sleepers_of_a_lost_node(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.replicas = 1, .has_toolbox = true});
    struct sim_daemon *node = node_of_main(world);

    story_suspend(world, true);
    story_settle(world);
    give_up(world, node);
    story_suspend(world, false);
    sim_sleep(world, 30000);
    node->is_cut_off = false;
    story_settle(world);
    story_delete_set(world);
}

/* It saves its old guest by the policy, after the set and the guest that went on elsewhere were deleted. */
void story_late_latest(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "always"});
    const struct sim_vm *vm = sim_ledger_of_pod(world, "a-0");
    struct sim_daemon *node = node_of_main(world);
    uint64_t left_behind = vm->value;

    give_up(world, node);
    sim_user_delete_set(world, "a");
    sim_sleep(world, 2 * (int64_t)AWAY_MS); /* the successor first waits for that node's save */
    uint64_t kept = sim_ledger_latest_value(world, vm->name);

    come_back(world, node);
    if (sim_ledger_latest_value(world, vm->name) < kept)
        sim_violation(world, "c", "the guest of a pod that was deleted by force has replaced its successor's :latest");
    if (sim_memory_on_hosts(world, vm->name) == 0)
        story_expect_kept(world, vm->name, left_behind);
}

/* The pod that the stray is in the way of ends without a VM. Its final status does not make the stray its guest. */
void story_stray_evicted(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){0});
    struct sim_daemon *node = node_of_main(world), *other = &world->nodes[1 - node->index];

    sim_daemon_kill(node, "to be away");
    give_up(world, node);
    node->is_cut_off = false;
    story_settle(world);
    story_suspend(world, true);
    story_settle(world);
    sim_user_drain(world, other->name);
    sim_sleep(world, 20000);
    sim_user_cordon(world, other->name, false);
    sim_user_drain(world, node->name);
    sim_sleep(world, AWAY_MS);
    sim_user_cordon(world, node->name, false);
    wake_and_end(world);
}
