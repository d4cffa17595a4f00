/* Sets without checkpoints on hosts that are dead, or only seem to be. */
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "fencing.h"
#include "fleet/lost_hosts.h"
#include "lost_hosts.h"
#include "meta/deferred_check.h"
#include "meta/host_loss.h"
#include "meta/only_copy.h"
#include "oci/reference.h"
#include "scenarios.h"

#define NOTICED_MS 150000 /* for the Node to become Unknown, and for a request of the operator that hangs */
#define PATIENCE_S 600

CC_YIELDS static size_t begin(struct sim_world *world, int replicas) {
    story_create(world, &(struct sim_set_spec){.replicas = replicas, .policy = "never"});
    return story_index_of(world, "a-0");
}

static void taint(struct sim_world *world, size_t host, bool on) {
    sim_user_taint_out_of_service(world, sim_host_name(host), on);
}

static bool is_empty(const struct sim_world *world, size_t host) {
    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next)
        if (cc_text_equal(story_node_of(world, vm->pod), world->nodes[host].name))
            return false;
    return !cc_text_equal(story_node_of(world, "m-0"), world->nodes[host].name);
}

static bool is_removed(const struct sim_world *world, size_t host) {
    return !fake_kube_get(world->api, "nodes", "", world->nodes[host].name);
}

CC_YIELDS static void await(struct sim_world *world, size_t host, bool (*holds)(const struct sim_world *, size_t),
                            const char *failure) {
    for (int i = 0; i < PATIENCE_S && !world->is_failed && !holds(world, host); i++)
        sim_sleep(world, 1000);
    if (!holds(world, host))
        sim_violation(world, "j", "the host of %s is lost, and %s", world->nodes[host].name, failure);
}

CC_YIELDS static void expect_pod_to_stay(struct sim_world *world, size_t host, int64_t ms) {
    sim_sleep(world, ms);
    if (is_empty(world, host))
        sim_violation(world, "j", "pod a-0 has left %s", world->nodes[host].name);
}

CC_YIELDS static void bring_back(struct sim_world *world, size_t host) {
    taint(world, host, false);
    sim_host_replace(world, host);
    story_settle(world);
}

CC_YIELDS static void fail_over(struct sim_world *world, size_t host) {
    taint(world, host, true);
    await(world, host, is_empty, "it still has pods");
    bring_back(world, host);
}

/* Its disk survives. */
static void power_off(struct sim_world *world, size_t host) {
    world->nodes[host].is_lost = true;
    world->nodes[host].losses++;
    sim_daemon_kill(&world->nodes[host], "with its host");
}

CC_YIELDS static void partition(struct sim_world *world, size_t host) {
    world->nodes[host].is_cut_off = true;
    expect_pod_to_stay(world, host, NOTICED_MS);
    world->nodes[host].is_cut_off = false;
}

void story_host_tainted(struct sim_world *world) {
    size_t host = begin(world, 1);

    sim_host_lose(world, host);
    fail_over(world, host);
    host = story_index_of(world, "a-0");
    sim_host_lose(world, host);
    sim_user_delete_set(world, "a");
    fail_over(world, host);
    sim_macos_create(world);
    story_settle(world);
    host = story_index_of(world, "m-0");
    sim_host_lose(world, host);
    fail_over(world, host);
    sim_user_delete_set(world, "m");
    story_settle(world);
}

/* In place of the agent, which is dead. A NULL value removes the annotation. */
static void annotate(struct sim_world *world, size_t host, const char *key, const char *value) {
    json_t *patch cc_cleanup(cc_json_decref_p) = json_pack("{s:{s:{s:s?}}}", "metadata", "annotations", key, value);
    char *path cc_cleanup(cc_free_p) = cc_xasprintf("/api/v1/nodes/%s", world->nodes[host].name);

    sim_user_send(world, "PATCH", path, "application/merge-patch+json", patch);
}

void story_host_deleted(struct sim_world *world) {
    size_t host = begin(world, 0);

    sim_host_lose(world, host);
    expect_pod_to_stay(world, host, NOTICED_MS);
    sim_user_delete_node(world, sim_host_name(host));
    annotate(world, host, CC_KEY_PENDING_CHECKS, "true");
    await(world, host, is_empty, "it still has pods");
    sim_sleep(world, NOTICED_MS);
    annotate(world, host, CC_KEY_ONLY_COPY, "true");
    annotate(world, host, CC_KEY_PENDING_CHECKS, NULL);
    sim_sleep(world, NOTICED_MS);
    annotate(world, host, CC_KEY_ONLY_COPY, NULL);
    await(world, host, is_removed, "that Node still exists");
    bring_back(world, host);
    story_delete_set(world);
}

void story_host_lives(struct sim_world *world) {
    size_t host = begin(world, 0);

    /* The taint evicts an agent that does not tolerate it. */
    taint(world, host, true);
    world->nodes[host].restart_ms = NOTICED_MS;
    sim_daemon_kill(&world->nodes[host], "by the taint");
    expect_pod_to_stay(world, host, NOTICED_MS);
    bring_back(world, host);
    sim_host_delete_live(world, host, NOTICED_MS);
    story_settle(world);
    /* No operator sees the end of the partition before the Node is deleted. */
    partition(world, host);
    world->operators[0].is_cut_off = true;
    sim_sleep(world, NOTICED_MS);
    sim_user_delete_node(world, sim_host_name(host));
    world->nodes[host].is_cut_off = true;
    world->operators[0].is_cut_off = false;
    expect_pod_to_stay(world, host, NOTICED_MS + OP_NODE_REMOVAL_MS);
    world->nodes[host].is_cut_off = false;
    bring_back(world, host);
    story_delete_set(world);
}

void story_taint_left_on(struct sim_world *world) {
    size_t host = begin(world, 0);

    story_suspend(world, true);
    story_settle(world);
    power_off(world, host);
    taint(world, host, true);
    expect_pod_to_stay(world, host, NOTICED_MS);
    sim_host_replace(world, host);
    sim_sleep(world, NOTICED_MS);
    story_suspend(world, false);
    story_await_phase(world, "Running", NOTICED_MS);
    partition(world, host);
    bring_back(world, host);
    /* This taint only evicts the agent of a live host. A restart of the operator begins the wait again. */
    taint(world, host, true);
    world->nodes[host].restart_ms = 2 * OP_TAINT_STALE_MS + 3 * NOTICED_MS;
    sim_daemon_kill(&world->nodes[host], "by the taint");
    sim_sleep(world, 2 * OP_TAINT_STALE_MS + NOTICED_MS);
    partition(world, host);
    taint(world, host, false);
    sim_sleep(world, NOTICED_MS / 2);
    if (!*sim_annotation(fake_kube_get(world->api, "nodes", "", world->nodes[host].name), CC_KEY_HOST_LOST))
        sim_violation(world, "j", "nothing keeps the host of %s until its agent is back", world->nodes[host].name);
    /* A new taint counts again. */
    sim_host_lose(world, host);
    sim_sleep(world, NOTICED_MS);
    fail_over(world, host);
    story_delete_set(world);
}

/* A cloud controller can delete only the empty Node of a host that is gone. The partitions end at different points of
 * the agent's back-offs. */
void story_wrong_taint(struct sim_world *world) {
    world->has_cloud = true;
    size_t host = begin(world, 0);

    partition(world, host);
    for (int round = 0; round < 3 && !world->is_failed; round++) {
        host = story_index_of(world, "a-0");
        sim_host_taint_wrongly(world, host, 2 * NOTICED_MS + round * 17000);
        await(world, host, is_empty, "it still has pods");
        bring_back(world, host);
    }
    host = story_index_of(world, "a-0");
    world->nodes[host].is_cut_off = true;
    sim_user_delete_node(world, sim_host_name(host));
    expect_pod_to_stay(world, host, NOTICED_MS + OP_NODE_REMOVAL_MS);
    world->nodes[host].is_cut_off = false;
    bring_back(world, host);
    story_delete_set(world);
}

void story_old_vm_stays_connected(struct sim_world *world) {
    size_t host = begin(world, 0);

    world->nodes[host].is_cut_off = true;
    sim_user_delete_node(world, world->nodes[host].name);
    sim_sleep(world, 2 * NOTICED_MS);
    world->nodes[host].is_read_only = true; /* so it renews no Lease, and does not notice that the partition ends */
    world->nodes[host].held = "pods";
    world->nodes[host].is_cut_off = false;
    sim_sleep(world, NOTICED_MS);
}

/* The ledger allows a hibernated guest no loss. */
void story_lost_hibernated(struct sim_world *world) {
    size_t host = begin(world, 1);

    story_suspend(world, true);
    story_settle(world);
    sim_host_lose(world, host);
    taint(world, host, true);
    expect_pod_to_stay(world, host, NOTICED_MS);
    sim_user_delete_node(world, sim_host_name(host));
    await(world, host, is_removed, "that Node still exists");
    story_suspend(world, false);
    bring_back(world, host);
    story_delete_set(world);
}

/* The host dies during a suspend, an eviction and a move, each before and after the snapshot is in the registry. */
void story_lost_in_transit(struct sim_world *world) {
    begin(world, 0);
    const char *vm_name = sim_ledger_of_pod(world, "a-0")->name;

    for (int round = 0; round < 6 && !world->is_failed; round++) {
        size_t host = story_index_of(world, "a-0");

        world->nodes[host].is_unpushed = round % 2 == 0;
        if (round / 2 == 0)
            story_suspend(world, true);
        else if (round / 2 == 1)
            sim_user_evict_pod(world, "a-0");
        else
            story_pin_away_from(world, world->nodes[host].name);
        for (int i = 0; i < 2000 && !cc_memory_registry_tag(world->store, vm_name, CC_TAG_HIBERNATE); i++)
            sim_sleep(world, 2);
        sim_host_lose(world, host);
        world->nodes[host].is_unpushed = false;
        taint(world, host, true);
        sim_sleep(world, 60000);
        story_suspend(world, false);
        fail_over(world, host);
    }
    story_delete_set(world);
}

/* The registry is down, if there is one. */
void story_lost_only_copy(struct sim_world *world) {
    size_t host = begin(world, 0);

    story_suspend(world, true);
    story_settle(world);
    power_off(world, host);
    world->registry_is_down = true;
    taint(world, host, true);
    story_suspend(world, false);
    expect_pod_to_stay(world, host, NOTICED_MS);
    sim_user_delete_node(world, sim_host_name(host));
    expect_pod_to_stay(world, host, NOTICED_MS);
    world->registry_is_down = false;
    bring_back(world, host);
    story_delete_set(world);
}

void story_lost_without_registry(struct sim_world *world) {
    story_lose_registry(world);
    story_lost_only_copy(world);
    /* A running guest has no snapshot to wait for. The Node stays even when it is empty. */
    size_t host = begin(world, 0);

    sim_host_lose(world, host);
    taint(world, host, true);
    await(world, host, is_empty, "it still has pods");
    sim_user_delete_node(world, sim_host_name(host));
    sim_sleep(world, NOTICED_MS + OP_NODE_REMOVAL_MS);
    bring_back(world, host);
    story_delete_set(world);
}
