/* Guests whose VM vanishes from a host that lives, or that returns without it. */
#include "api/cocoonset.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "failover_steps.h"
#include "lost_hosts.h"
#include "meta/keys.h"
#include "oci/reference.h"
#include "returns.h"
#include "scenarios.h"
#include "support/node/fake_host_internal.h"

/* Returns the index of its host. */
static size_t lose_vm_of(struct sim_world *world, const char *pod) {
    size_t host = story_index_of(world, pod);

    sim_ledger_permit_awake(world, sim_ledger_of_pod(world, pod), "its VM vanished");
    if (fake_host_has_vm(world->hosts[host], failover_name_of(world, pod)))
        fake_host_lose_vm(world->hosts[host], failover_name_of(world, pod), true);
    return host;
}

CC_YIELDS static size_t return_empty(struct sim_world *world, size_t host) {
    sim_sleep(world, AWAY_MS);
    return failover_bring_back(world, host);
}

/* No Node is tainted. The guest has the snapshot that it has resumed, and then a later state. */
CC_YIELDS static void empty_host(struct sim_world *world) {
    failover_begin(world);
    uint64_t memory = failover_base_of(world, "a-0");

    failover_expect_resumed(world, "a-0", return_empty(world, failover_lose_host_of(world, "a-0")), memory);
    failover_leave_base(world);
    memory = failover_base_of(world, "a-0");
    failover_expect_resumed(world, "a-0", return_empty(world, failover_lose_host_of(world, "a-0")), memory);
    story_delete_set(world);
}

CC_YIELDS static void empty_host_after_requests(struct sim_world *world) {
    failover_begin(world);
    uint64_t memory = failover_base_of(world, "a-0");
    size_t host = failover_lose_host_of(world, "a-0");

    story_suspend(world, true);
    return_empty(world, host);
    story_suspend(world, false);
    story_settle(world);
    failover_expect_resumed(world, "a-0", host, memory);
    failover_leave_base(world);
    memory = failover_base_of(world, "a-0");
    host = failover_lose_host_of(world, "a-0");
    sim_user_drain(world, world->nodes[host].name);
    failover_expect_resumed(world, "a-0", return_empty(world, host), memory);
    story_delete_set(world);
}

/* The pod still shows that hibernate when its node finds the VM gone. */
CC_YIELDS static void empty_host_amid_hibernate(struct sim_world *world) {
    failover_begin(world);
    uint64_t memory = failover_base_of(world, "a-0");
    struct fake_host *home = story_host_of(world, "a-0");
    size_t hibernates = fake_host_calls(home, "vm hibernate");

    fake_host_set_latency(home, "vm hibernate", AWAY_MS);
    story_suspend(world, true);
    story_await_call(world, home, "vm hibernate", hibernates);
    fake_host_set_latency(home, "vm hibernate", 0);
    size_t host = failover_lose_host_of(world, "a-0");

    sim_user_drain(world, world->nodes[host].name);
    return_empty(world, host);
    story_suspend(world, false);
    story_settle(world);
    failover_expect_resumed(world, "a-0", host, memory);
    story_delete_set(world);
}

/* The operator has recorded the eviction, which would let the node remove the pod with its report of the loss. */
CC_YIELDS static void empty_host_unseen(struct sim_world *world) {
    failover_begin(world);
    uint64_t memory = failover_base_of(world, "a-0");
    size_t host = failover_lose_host_of(world, "a-0");

    sim_user_drain(world, world->nodes[host].name);
    sim_sleep(world, AWAY_MS / 10);
    failover_expect(world, *sim_annotation(sim_pod(world, "a-0"), CC_KEY_EVICTION_RECORDED),
                    "the eviction is recorded");
    failover_stop_operator(world, AWAY_MS);
    sim_host_replace(world, host);
    sim_sleep(world, AWAY_MS + AWAY_MS / 2);
    story_settle(world);
    failover_expect_resumed(world, "a-0", host, memory);
    story_delete_set(world);
}

/* The agent runs on. The second VM has no state, so its rollback no longer counts as restored. */
CC_YIELDS static void vanished_vm(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    uint64_t memory = failover_capture(world, "s");

    sim_user_restore(world, "a", "s");
    story_settle(world);
    failover_stop_operator(world, AWAY_MS / 2);
    size_t host = lose_vm_of(world, "a-0");

    sim_sleep(world, AWAY_MS);
    story_settle(world);
    failover_expect_resumed(world, "a-0", host, memory);
    failover_expect(world, cc_text_equal(sim_condition(sim_set(world, "a"), "Restored", "status"), "True"),
                    "it is restored");
    cc_memory_registry_drop_tag(world->store, failover_name_of(world, "a-0"), CC_TAG_BASE);
    cc_memory_registry_drop_tag(world->store, failover_name_of(world, "a-0"), CC_TAG_RESUMED_BASE);
    lose_vm_of(world, "a-0");
    sim_sleep(world, AWAY_MS);
    story_settle(world);
    failover_expect(world, sim_ledger_of_pod(world, "a-0")->lineage.is_fresh, "the guest has booted fresh");
    failover_expect(
        world, cc_text_equal(sim_condition(sim_set(world, "a"), "Restored", "reason"), CC_RESTORE_REASON_STATE_LOST),
        "the rollback no longer shows as restored");
    sim_user_delete_snapshot(world, "s");
    story_delete_set(world);
}

/* Returns when the guest has resumed, which the operator will see only after AWAY_MS / 2. */
CC_YIELDS static void resume_unseen(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    story_suspend(world, true);
    story_settle(world);
    struct fake_host *home = story_host_of(world, "a-0");
    size_t clones = fake_host_calls(home, "vm clone");

    fake_host_set_latency(home, "vm clone", SLOW_WRITE_MS);
    story_suspend(world, false);
    story_await_call(world, home, "vm clone", clones);
    fake_host_set_latency(home, "vm clone", 0);
    failover_stop_operator(world, AWAY_MS / 2);
    story_await_state(world, "a-0", CC_STATE_READY);
}

/* The drain's pre-copy names the resumed VM, and the pod goes with its Node. */
CC_YIELDS static void evicted_after_unseen_resume(struct sim_world *world) {
    resume_unseen(world);
    size_t host = story_index_of(world, "a-0");

    fake_host_set_latency(world->hosts[host], "vm hibernate", 2 * AWAY_MS);
    sim_user_drain(world, world->nodes[host].name);
    sim_sleep(world, AWAY_MS);
    fake_host_set_latency(world->hosts[host], "vm hibernate", 0);
    uint64_t memory = failover_base_of(world, "a-0");

    sim_host_lose(world, host);
    sim_user_delete_node(world, world->nodes[host].name);
    sim_sleep(world, AWAY_MS);
    failover_expect_resumed(world, "a-0", failover_bring_back(world, host), memory);
    story_delete_set(world);
}

/* The operator was killed after it had deleted :hibernate, and before it wrote the status. */
CC_YIELDS static void vanished_after_unseen_resume(struct sim_world *world) {
    resume_unseen(world);
    uint64_t memory = failover_base_of(world, "a-0");

    if (world->options->crash_call == 0) /* else the guest may not have resumed yet */
        cc_memory_registry_drop_tag(world->store, failover_name_of(world, "a-0"), CC_TAG_HIBERNATE);
    size_t host = lose_vm_of(world, "a-0");

    sim_sleep(world, AWAY_MS);
    story_settle(world);
    failover_expect_resumed(world, "a-0", host, memory);
    story_delete_set(world);
}

/* The next operator is killed too, as it deletes that VM's pod. The status must have the VM's id by then, in its loss
 * too, since the pod has gone when a third operator starts. */
CC_YIELDS static void deleted_after_unseen_resume(struct sim_world *world) {
    resume_unseen(world);
    uint64_t memory = failover_base_of(world, "a-0");

    if (world->options->crash_call == 0) /* else the guest may not have resumed yet */
        cc_memory_registry_drop_tag(world->store, failover_name_of(world, "a-0"), CC_TAG_HIBERNATE);
    char *vm_id cc_cleanup(cc_free_p) = cc_xstrdup(cc_text_or(sim_annotation(sim_pod(world, "a-0"), CC_KEY_VM_ID), ""));

    fake_kube_fail(world->api,
                   &(struct fake_kube_fault){.kind = FAKE_KUBE_HANG_AFTER, .method = "DELETE", .path = "/pods/a-0"});
    size_t host = lose_vm_of(world, "a-0");

    for (int64_t ms = 0; ms < AWAY_MS && sim_pod(world, "a-0") && !sim_is_deleting(sim_pod(world, "a-0"));
         ms += POLL_MS)
        sim_sleep(world, POLL_MS);
    failover_stop_operator(world, AWAY_MS / 2);
    fake_kube_heal(world->api);
    const json_t *loss =
        sim_find_by(cc_json_path(sim_set(world, "a"), "status", "stateLosses", NULL), "podName", "a-0");

    failover_expect(world, *vm_id && cc_text_equal(cc_json_text(loss, "vmID"), vm_id),
                    "the loss names the VM that has vanished");
    sim_sleep(world, AWAY_MS);
    story_settle(world);
    failover_expect_resumed(world, "a-0", host, memory);
    story_delete_set(world);
}

CC_YIELDS static void node_registered_again(struct sim_world *world) {
    failover_begin(world);
    uint64_t memory = failover_base_of(world, "a-0");

    failover_stop_operator(world, 2 * AWAY_MS);
    size_t host = failover_lose_host_of(world, "a-0");

    sim_user_delete_node(world, world->nodes[host].name);
    return_empty(world, host);
    sim_sleep(world, AWAY_MS);
    story_settle(world);
    failover_expect_resumed(world, "a-0", host, memory);
    story_delete_set(world);
}

SIM_SCENARIOS = {
    {"v3-base-empty-host", "a host returns without its VM", 2, empty_host},
    {"v3-base-empty-host-asked", "the same after a suspend, and after a drain", 2, empty_host_after_requests},
    {"v3-base-empty-host-saving", "the same after a drain amid a hibernate", 2, empty_host_amid_hibernate},
    {"v3-base-empty-host-unseen", "the same after a recorded drain, while no operator runs", 2, empty_host_unseen},
    {"v3-base-vanished-vm", "a VM vanishes while no operator runs, and then one without a state", 2, vanished_vm},
    {"v3-base-unseen-evicted", "a guest is evicted and lost before the operator has seen its resume", 2,
     evicted_after_unseen_resume},
    {"v3-base-unseen-vanished", "its VM vanishes at that point", 2, vanished_after_unseen_resume},
    {"v3-base-unseen-deleted", "the operator then dies as it deletes the pod", 2, deleted_after_unseen_resume},
    {"v3-base-node-replaced", "a Node is deleted and registered again while no operator runs", 2,
     node_registered_again},
};
