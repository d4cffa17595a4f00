/* Stories of ordinary cluster life. The ledger permits no loss in them; the stories check where the guests end up, and
 * that the status reports no loss that did not happen. */
#include <stdio.h>

#include "base/json.h"
#include "base/text.h"
#include "full_disk.h"
#include "meta/keys.h"
#include "events.h"
#include "scenarios.h"
#include "support/node/fake_host_internal.h"

#define NODE_BYTES 24
#define SLOW_READ_MS 4000

static bool is_plain(const struct sim_world *world) {
    return world->options->crash_call == 0;
}

static void expect_no_loss(struct sim_world *world) {
    const json_t *losses = cc_json_path(sim_set(world, "a"), "status", "stateLosses", NULL);

    if (is_plain(world) && json_array_size(losses) > 0)
        sim_violation(world, "a", "the status reports a loss that did not happen: %s",
                      cc_json_text(json_array_get(losses, 0), "cause"));
}

CC_YIELDS static void finish(struct sim_world *world) {
    story_settle(world);
    expect_no_loss(world);
    story_delete_set(world);
}

static void drain_node_of(struct sim_world *world, const char *pod, char ret_node[NODE_BYTES]) {
    snprintf(ret_node, NODE_BYTES, "%s", story_node_of(world, pod));
    sim_user_drain(world, ret_node);
}

static void expect_elsewhere(struct sim_world *world, const char *pod, const char *node) {
    if (cc_text_equal(story_node_of(world, pod), node))
        sim_violation(world, "f", "pod %s is on %s after its drain", pod, node);
}

void story_drain(struct sim_world *world) {
    char node[NODE_BYTES];

    story_create(world, &(struct sim_set_spec){.replicas = 1, .policy = "never"});
    snprintf(node, sizeof node, "%s", story_node_of(world, "a-0"));
    /* A disruption budget lets one pod go at a time. */
    sim_user_cordon(world, node, true);
    sim_user_evict_pod(world, "a-1");
    story_settle(world);
    expect_elsewhere(world, "a-1", node);
    sim_user_drain(world, node);
    story_settle(world);
    expect_elsewhere(world, "a-0", node);
    finish(world);
}

void story_drain_twice(struct sim_world *world) {
    char node[NODE_BYTES];

    story_create(world, &(struct sim_set_spec){.policy = "never"});
    drain_node_of(world, "a-0", node);
    story_await_state(world, "a-0", CC_STATE_CREATING);
    /* The operator reads the tag twice, confirms that the guest runs, and reads the tag again to delete it. */
    world->operators[0].slow_registry_ms = SLOW_READ_MS;
    story_await_state(world, "a-0", CC_STATE_READY);
    sim_sleep(world, 2 * SLOW_READ_MS + SLOW_READ_MS / 2);
    sim_user_cordon(world, node, false);
    drain_node_of(world, "a-0", node);
    finish(world);
}

void story_drain_alone(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    world->nodes[0].is_unpushed = true;
    sim_user_drain(world, "node-0");
    sim_sleep(world, 5000);
    if (!sim_is_deleting(sim_pod(world, "a-0")))
        sim_violation(world, "c", "pod a-0 has gone although its push is refused");
    world->nodes[0].is_unpushed = false;
    sim_sleep(world, 60000);
    if (is_plain(world) && (*story_node_of(world, "a-0") || sim_is_deleting(sim_pod(world, "a-0"))))
        sim_violation(world, "f", "pod a-0 does not wait for a node");
    sim_user_cordon(world, "node-0", false);
    finish(world);
}

void story_lose_registry(struct sim_world *world) {
    sim_sleep(world, 1000);
    world->has_registry = false;
    sim_daemon_kill(&world->operators[0], "to lose its registry");
    for (size_t i = 0; i < world->node_count; i++)
        sim_daemon_kill(&world->nodes[i], "to lose its registry");
}

void story_drain_local(struct sim_world *world) {
    char node[NODE_BYTES];

    story_lose_registry(world);
    story_create(world, &(struct sim_set_spec){.has_toolbox = true});
    drain_node_of(world, "a-tb", node);
    sim_sleep(world, 30000);
    sim_user_cordon(world, node, false);
    story_settle(world);
    drain_node_of(world, "a-0", node);
    sim_sleep(world, 30000);
    sim_user_cordon(world, node, false);
    finish(world);
}

void story_discard_saved(struct sim_world *world) {
    char node[NODE_BYTES];

    story_lose_registry(world);
    story_create(world, &(struct sim_set_spec){0});
    for (int is_eviction_seen = 0; is_eviction_seen < 2; is_eviction_seen++) {
        struct sim_daemon *agent = &world->nodes[story_index_of(world, "a-0")];

        (is_eviction_seen ? agent : &world->operators[0])->held = "/pods";
        drain_node_of(world, "a-0", node);
        sim_sleep(world, SLOW_READ_MS);
        world->operators[0].held = "/pods";
        agent->held = NULL;
        story_await_state(world, "a-0", "hibernated");
        sim_user_set_disruption_policy(world, "a", CC_DISRUPTION_DISCARD);
        sim_sleep(world, SLOW_READ_MS);
        world->operators[0].held = NULL;
        sim_sleep(world, 30000);
        sim_user_cordon(world, node, false);
        sim_user_set_disruption_policy(world, "a", CC_DISRUPTION_HIBERNATE);
        story_settle(world);
    }
    finish(world);
}

static void stop_operator(struct sim_world *world, int64_t ms) {
    world->operators[0].restart_ms = ms;
    sim_daemon_kill(&world->operators[0], "for a while");
}

void story_drain_unseen(struct sim_world *world) {
    char node[NODE_BYTES];

    story_create(world, &(struct sim_set_spec){.policy = "never"});
    stop_operator(world, 120000);
    drain_node_of(world, "a-0", node);
    sim_sleep(world, 110000);
    if (is_plain(world) && sim_pod(world, "a-0"))
        sim_violation(world, "f", "the drain waits for the operator");
    finish(world);
}

void story_shutdown(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.replicas = 1, .policy = "never"});
    uint64_t memory = story_memory(world, "a-1");

    sim_host_shut_down(world, 0);
    sim_sleep(world, 10000);
    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next)
        if (is_plain(world) && vm->value > 0 && vm->may_lose)
            sim_violation(world, "a", "vm %s was not saved at the shutdown", vm->name);
    story_settle(world);
    story_expect_memory(world, "a-1", memory);
    finish(world);
}

void story_carried(struct sim_world *world) {
    world->has_webhook = true;
    story_create(world, &(struct sim_set_spec){.replicas = 1, .policy = "always"});
    sim_user_patch_set(world, "a", "{'spec':{'snapshotPolicy':'never','agent':{'serviceAccountName':'agent'}}}");
    story_settle(world);
    if (!cc_text_equal(cc_json_text(cc_json_member(sim_pod(world, "a-1"), "spec"), "serviceAccountName"), "agent"))
        sim_violation(world, "f", "pod a-1 has not followed the edit");
    finish(world);
}

/* What the garbage collector leaves when it is done before the operator returns. The user gives up no guest. */
static void delete_as_orphan(struct sim_world *world) {
    char marker[96];

    snprintf(marker, sizeof marker, "cocoonset-%s",
             cc_json_text(cc_json_member(sim_set(world, "a"), "metadata"), "uid"));
    fake_kube_touch(world->api, "controllerrevisions", SIM_NAMESPACE, marker, "{'metadata':{'ownerReferences':null}}");
    sim_user_send(world, "DELETE", "/apis/cocoonset.cocoonstack.io/v1/namespaces/" SIM_NAMESPACE "/cocoonsets/a", NULL,
                  NULL);
}

void story_orphaned(struct sim_world *world) {
    struct sim_set_spec spec = {.releases = true, .policy = "never", .image = STORY_IMAGE};

    story_create(world, &spec);
    story_suspend(world, true);
    story_settle(world);
    stop_operator(world, 5000);
    delete_as_orphan(world);
    for (int64_t ms = 0; ms < STORY_SETTLE_MS && sim_set(world, "a"); ms += 1000)
        sim_sleep(world, 1000);
    sim_user_create_set(world, "a", &spec);
    finish(world);
}

void story_policy_unseen(struct sim_world *world) {
    char node[NODE_BYTES];

    story_create(world, &(struct sim_set_spec){.policy = "never"});
    sim_user_set_disruption_policy(world, "a", CC_DISRUPTION_DISCARD);
    story_settle(world);
    stop_operator(world, 30000);
    sim_user_set_disruption_policy(world, "a", CC_DISRUPTION_HIBERNATE);
    drain_node_of(world, "a-0", node);
    finish(world);
}

void story_evicted_unlisted(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    sim_user_patch_set(world, "a", "{'spec':{'agent':{'replicas':1}}}");
    for (int ms = 0; ms < 60000 && !sim_pod(world, "a-1"); ms++)
        sim_sleep(world, 1);
    stop_operator(world, 120000);
    story_await_state(world, "a-1", CC_STATE_READY);
    sim_user_evict_pod(world, "a-1");
    sim_sleep(world, 60000);
    sim_ledger_permit(world, sim_ledger_of_pod(world, "a-1"), "its set was scaled down");
    sim_user_patch_set(world, "a", "{'spec':{'agent':{'replicas':0}}}");
    story_settle(world);
    story_delete_set(world);
}

void story_boot_deferred(struct sim_world *world) {
    sim_ledger_add_set(world, "a");
    sim_user_create_set(world, "a", &(struct sim_set_spec){.image = STORY_BASE_IMAGE, .policy = "never"});
    story_await_state(world, "a-0", CC_STATE_FAILED);
    story_suspend(world, true);
    bool is_suspended = story_await_phase(world, "Suspended", 120000);

    sim_bases_put(world);
    sim_sleep(world, 120000);
    if (is_plain(world) && (!is_suspended || story_memory(world, "a-0") > 0))
        sim_violation(world, "c", "the set is not suspended, or its guest has booted meanwhile");
    story_suspend(world, false);
    finish(world);
}

CC_YIELDS static void boot_refused(struct sim_world *world) {
    sim_sleep(world, 5000); /* until the Node is registered */
    sim_user_cordon(world, "node-0", true);
    sim_ledger_add_set(world, "a");
    sim_user_create_set(world, "a", &(struct sim_set_spec){.image = STORY_IMAGE, .policy = "never"});
    sim_user_patch_set(world, "a", "{'spec':{'agent':{'network':'lan'}}}");
    sim_sleep(world, 30000);
    sim_user_cordon(world, "node-0", false);
    story_await_state(world, "a-0", CC_STATE_FAILED);
    story_suspend(world, true);
    if (!story_await_phase(world, "Suspended", 120000) && is_plain(world))
        sim_violation(world, "f", "a set that has never booted is not suspended");
    story_suspend(world, false);
    sim_sleep(world, 120000);
    if (is_plain(world) && (!story_has_event(world, "CreateBringUpFailed") || story_has_event(world, "RestoreFailed")))
        sim_violation(world, "f", "the events do not tell of a refused first boot");
    story_delete_set(world);
}

CC_YIELDS static void expect_suspended(struct sim_world *world) {
    if (!story_await_phase(world, "Suspended", 120000) && is_plain(world))
        sim_violation(world, "f", "a set whose boot has failed is not suspended");
}

static void fail_boots(struct fake_host *host) {
    fake_host_fail_always(host, "vm run", (struct fake_fault){.kind = FAKE_FAIL});
    fake_host_fail_always(host, "vm clone", (struct fake_fault){.kind = FAKE_FAIL});
}

CC_YIELDS static void boot_fails(struct sim_world *world) {
    fail_boots(world->hosts[0]);
    sim_ledger_add_set(world, "a");
    sim_user_create_set(world, "a", &(struct sim_set_spec){.image = STORY_IMAGE, .policy = "never"});
    story_await_state(world, "a-0", CC_STATE_FAILED);
    story_suspend(world, true);
    expect_suspended(world);
    fake_host_clear_faults(world->hosts[0]);
    story_suspend(world, false);
    finish(world);
}

CC_YIELDS static void boot_lacks_space(struct sim_world *world) {
    struct fake_host *host = sim_watch_host(world, 0);
    int64_t free_bytes = host->free_bytes;

    sim_sleep(world, 30000); /* until the agent runs again */
    sim_ledger_add_set(world, "a");
    sim_user_create_set(world, "a", &(struct sim_set_spec){.image = STORY_IMAGE, .policy = "never"});
    host->free_bytes = 1;
    story_await_state(world, "a-0", CC_STATE_FAILED);
    if (is_plain(world) &&
        !cc_text_starts_with(sim_annotation(sim_pod(world, "a-0"), CC_KEY_LIFECYCLE_REASON), "DiskFull "))
        sim_violation(world, "f", "the boot is not refused for space");
    story_suspend(world, true);
    expect_suspended(world);
    host->free_bytes = free_bytes;
    story_suspend(world, false);
    finish(world);
}

/* Another node may have this guest's snapshot, so the suspend waits for the pod until an edit replaces it. */
CC_YIELDS static void failed_boot_edited(struct sim_world *world) {
    json_t *patch cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:{s:s}}}", "metadata", "annotations", CC_KEY_EXPECTS_SNAPSHOT, "node-1");

    fail_boots(world->hosts[0]);
    sim_ledger_add_set(world, "a");
    sim_user_create_set(world, "a", &(struct sim_set_spec){.image = STORY_IMAGE, .policy = "never"});
    story_await_state(world, "a-0", CC_STATE_FAILED);
    fake_kube_request(world->api, "PATCH", "/api/v1/namespaces/" SIM_NAMESPACE "/pods/a-0",
                      "application/merge-patch+json", patch, NULL);
    story_suspend(world, true);
    sim_sleep(world, 30000);
    sim_user_patch_set(world, "a", "{'spec':{'agent':{'image':'other:1'}}}");
    expect_suspended(world);
    fake_host_clear_faults(world->hosts[0]);
    story_delete_set(world);
}

/* The eviction has saved the guest on its node, and the policy changes before any operator has recorded that. */
void story_discard_after_save(struct sim_world *world) {
    char node[NODE_BYTES];

    story_lose_registry(world);
    story_create(world, &(struct sim_set_spec){0});
    stop_operator(world, 90000);
    drain_node_of(world, "a-0", node);
    story_await_state(world, "a-0", CC_STATE_HIBERNATED);
    sim_user_set_disruption_policy(world, "a", CC_DISRUPTION_DISCARD);
    sim_sleep(world, 120000);
    sim_user_cordon(world, node, false);
    finish(world);
}

void story_discard_unremoved(struct sim_world *world) {
    char node[NODE_BYTES];

    story_lose_registry(world);
    story_create(world, &(struct sim_set_spec){0});
    stop_operator(world, 60000);
    world->half_removes = UINT32_MAX;
    drain_node_of(world, "a-0", node);
    story_await_state(world, "a-0", CC_STATE_FAILED);
    sim_user_set_disruption_policy(world, "a", CC_DISRUPTION_DISCARD);
    sim_sleep(world, 120000);
    world->half_removes = 0;
    sim_sleep(world, 120000);
    sim_user_cordon(world, node, false);
    finish(world);
}

void story_local_boot_deferred(struct sim_world *world) {
    story_lose_registry(world);
    sim_user_cordon(world, "node-0", true);
    sim_ledger_add_set(world, "a");
    sim_user_create_set(world, "a",
                        &(struct sim_set_spec){.image = STORY_IMAGE, .policy = "never", .more = "'suspend':true,"});
    bool is_suspended = story_await_phase(world, "Suspended", 120000);

    sim_user_cordon(world, "node-0", false);
    sim_sleep(world, 30000);
    if (is_plain(world) && (!is_suspended || story_memory(world, "a-0") > 0))
        sim_violation(world, "c", "the set is not suspended, or its guest has booted meanwhile");
    story_suspend(world, false);
    finish(world);
}

/* The node has saved the guest and cleared its id, but does not get to report it hibernated. */
void story_local_eviction_unremoved(struct sim_world *world) {
    char node[NODE_BYTES];

    story_lose_registry(world);
    story_create(world, &(struct sim_set_spec){0});
    struct fake_host *host = world->hosts[story_index_of(world, "a-0")];

    stop_operator(world, 120000);
    fake_host_fail_always(host, "vm rm", (struct fake_fault){.kind = FAKE_FAIL});
    drain_node_of(world, "a-0", node);
    sim_sleep(world, 60000);
    sim_user_force_pod(world, "a-0");
    fake_host_clear_faults(host);
    sim_sleep(world, 120000);
    sim_user_cordon(world, node, false);
    finish(world);
}

/* The operator's watch is held, and the operator restarts before it is released. */
CC_YIELDS static void evict_unwatched(struct sim_world *world) {
    char node[NODE_BYTES];

    story_await_state(world, "a-0", CC_STATE_READY);
    sim_sleep(world, 60000);
    drain_node_of(world, "a-0", node);
    story_await_state(world, "a-0", CC_STATE_HIBERNATED);
    sim_user_force_pod(world, "a-0");
    stop_operator(world, 1000);
    world->operators[0].held = NULL;
    sim_sleep(world, 120000);
    sim_user_cordon(world, node, false);
}

void story_local_eviction_unwatched(struct sim_world *world) {
    story_lose_registry(world);
    sim_sleep(world, 30000);
    world->operators[0].held = "/pods";
    sim_ledger_add_set(world, "a");
    sim_user_create_set(world, "a", &(struct sim_set_spec){.image = STORY_IMAGE});
    evict_unwatched(world);
    finish(world);
}

void story_local_replacement_unwatched(struct sim_world *world) {
    story_lose_registry(world);
    story_create(world, &(struct sim_set_spec){0});
    stop_operator(world, 5000);
    sim_user_force_pod(world, "a-0");
    world->operators[0].held = "/pods";
    evict_unwatched(world);
    story_settle(world);
    story_delete_set(world);
}

void story_local_eviction_forced(struct sim_world *world) {
    char node[NODE_BYTES];

    story_lose_registry(world);
    story_create(world, &(struct sim_set_spec){.replicas = 1});
    stop_operator(world, 120000);
    drain_node_of(world, "a-0", node);
    story_await_state(world, "a-0", CC_STATE_HIBERNATED);
    sim_sleep(world, 60000);
    sim_user_force_pod(world, "a-0");
    sim_user_force_pod(world, "a-1");
    sim_sleep(world, 120000);
    sim_user_cordon(world, node, false);
    finish(world);
}

/* The set notes the node of its main agent, although that has never had a VM. Invariant (a) reports a false loss. */
CC_YIELDS static void deferred_boot_drained(struct sim_world *world) {
    char node[NODE_BYTES];

    story_lose_registry(world);
    sim_user_cordon(world, "node-0", true);
    sim_ledger_add_set(world, "a");
    sim_user_create_set(world, "a", &(struct sim_set_spec){.image = STORY_IMAGE, .policy = "never"});
    sim_sleep(world, 30000);
    story_suspend(world, true);
    story_await_phase(world, "Suspended", 120000);
    sim_user_cordon(world, "node-0", false);
    sim_sleep(world, 120000);
    drain_node_of(world, "a-0", node);
    sim_sleep(world, 120000);
    sim_user_cordon(world, "node-0", false);
    story_suspend(world, false);
    finish(world);
}

SIM_SCENARIOS = {
    {"boot-refused", "a set whose network is refused is suspended and resumed", 1, boot_refused},
    {"boot-fails", "so is one whose VM does not start", 1, boot_fails},
    {"boot-lacks-space", "and one whose host's disk is full", 1, boot_lacks_space},
    {"failed-boot-edited", "an edit ends a suspend that waits for a failed boot", 1, failed_boot_edited},
    {"local-boot-deferred-drained", "without a registry, a main that has not booted is drained", 1,
     deferred_boot_drained},
};
