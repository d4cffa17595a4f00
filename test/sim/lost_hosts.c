#include "lost_hosts.h"

#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "base_failovers.h"
#include "fencing.h"
#include "meta/deferred_check.h"
#include "meta/host_loss.h"
#include "meta/only_copy.h"
#include "support/node/fake_host_internal.h"

#define POD_GC_MS 40000
#define BASE_SET "h"
#define BASE_PATIENCE_S 60

const char *sim_host_name(size_t host) {
    static const char *const names[] = {"host-0", "host-1", "host-2", "host-3"};

    static_assert(CC_ARRAY_LENGTH(names) == SIM_NODES_MAX, "a name for each host");
    return names[host];
}

static const json_t *node_of(const struct sim_world *world, const char *name) {
    return fake_kube_get(world->api, "nodes", "", name);
}

void sim_host_register(struct sim_world *world, size_t host) {
    json_t *node cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s, s:s, s:{s:s}, s:{s:s+}}", "apiVersion", "v1", "kind", "Node", "metadata", "name",
                  sim_host_name(host), "spec", "providerID", "cloud://", sim_host_name(host));

    if (!node_of(world, sim_host_name(host)))
        fake_kube_put(world->api, node);
}

void sim_host_set_ready(struct sim_world *world, size_t host, bool is_ready) {
    const json_t *node = node_of(world, sim_host_name(host));
    const char *status = is_ready ? "True" : "Unknown";

    if (!node || cc_text_equal(sim_condition(node, "Ready", "status"), status))
        return;
    json_t *copy cc_cleanup(cc_json_decref_p) = json_deep_copy(node);

    cc_json_set_new(copy, "status", json_pack("{s:[{s:s, s:s}]}", "conditions", "type", "Ready", "status", status));
    fake_kube_put(world->api, copy);
    sim_trace(world, "cluster", "%s has Ready=%s", sim_host_name(host), status);
}

void sim_host_delete_live(struct sim_world *world, size_t host, int64_t down_ms) {
    sim_user_delete_node(world, sim_host_name(host));
    sim_sleep(world, POD_GC_MS);
    world->nodes[host].restart_ms = down_ms;
    sim_daemon_kill(&world->nodes[host], "with its host's Node");
    sim_sleep(world, down_ms);
    sim_host_register(world, host);
}

/* --- the workload ------------------------------------------------------------------------------------------------- */

static uint64_t below(struct sim_world *world, uint64_t count) {
    return sim_random_below(&world->named_random, count);
}

CC_YIELDS static void wait_ms(struct sim_world *world, int64_t ms) {
    for (int64_t left = ms; left > 0 && world->faults_on; left -= 1000)
        sim_sleep(world, left < 1000 ? left : 1000);
}

static bool has_record(const struct sim_world *world, size_t host, const char *key) {
    return *sim_annotation(node_of(world, world->nodes[host].name), key);
}

static bool is_on(const json_t *pod, const char *node) {
    return cc_text_equal(cc_json_text(cc_json_member(pod, "spec"), "nodeName"), node);
}

static void prepare_base(struct sim_world *world) {
    const json_t *set = sim_set(world, BASE_SET);
    const char *phase = cc_json_text(cc_json_member(set, "status"), "phase");

    if (!sim_ledger_of_pod(world, BASE_SET "-0"))
        sim_ledger_add_set(world, BASE_SET);
    if (!set)
        sim_user_create_set(world, BASE_SET, &(struct sim_set_spec){.image = "r/y:1"});
    else if (cc_text_equal(phase, sim_is_suspended(set) ? "Suspended" : "Running"))
        sim_user_patch_set(world, BASE_SET,
                           sim_is_suspended(set) ? "{'spec':{'suspend':false}}" : "{'spec':{'suspend':true}}");
}

/* Few of the other users' guests have a base to fail over to. So with format v3, a user suspends and resumes a set of
 * their own until it has one. */
CC_YIELDS static size_t choose_host(struct sim_world *world) {
    for (int seconds = 0; seconds < BASE_PATIENCE_S && world->has_registry && world->faults_on; seconds++) {
        const json_t *pod = sim_pod(world, BASE_SET "-0");

        for (size_t i = 0; i < world->node_count; i++)
            if (is_on(pod, world->nodes[i].name) && !sim_is_suspended(sim_set(world, BASE_SET)) &&
                sim_base_owed(world, sim_ledger_of_pod(world, BASE_SET "-0"), pod) > 0)
                return i;
        prepare_base(world);
        sim_sleep(world, 1000);
    }
    return below(world, world->node_count);
}

/* A host's taint is left on once the operator has recorded it. */
CC_YIELDS static void lose_host(struct sim_world *world, size_t host) {
    bool is_virtual = below(world, 3) == 0;
    const char *name = is_virtual ? world->nodes[host].name : sim_host_name(host);

    sim_user_taint_out_of_service(world, sim_host_name(host), false);
    sim_host_lose(world, host);
    world->result->tally.faults[SIM_HOST_LOST][1]++;
    sim_sleep(world, (int64_t)below(world, 50000));
    if (below(world, 2) == 0) {
        wait_ms(world, is_virtual ? 0 : 30000);
        sim_user_delete_node(world, name);
    } else {
        sim_user_taint_out_of_service(world, name, true);
    }
    wait_ms(world, 20000 + (int64_t)below(world, 160000));
    if (!cc_rfc3339_parse(sim_annotation(node_of(world, world->nodes[host].name), CC_KEY_HOST_LOST),
                          &(struct cc_wall){0}))
        sim_user_taint_out_of_service(world, sim_host_name(host), false);
    sim_host_replace(world, host);
}

CC_YIELDS static void taint_live_host(struct sim_world *world, size_t host) {
    sim_host_taint_wrongly(world, host, 30000 + (int64_t)below(world, 150000));
    sim_user_taint_out_of_service(world, sim_host_name(host), false);
}

void sim_lost_hosts_run(void *arg) {
    struct sim_world *world = arg;

    if (!world->rates[SIM_HOST_LOST])
        return;
    for (wait_ms(world, 40000 + (int64_t)below(world, 200000)); world->faults_on;
         wait_ms(world, (int64_t)below(world, 200000))) {
        size_t host = choose_host(world);

        if (!world->faults_on)
            break;
        /* The operator cannot tell a host that is deleted during a partition from a dead one. */
        if (below(world, 5) == 0 && !world->nodes[host].is_cut_off && !has_record(world, host, CC_KEY_HOST_SILENT))
            sim_host_delete_live(world, host, 60000);
        else if (world->has_force && below(world, 2) == 0)
            taint_live_host(world, host);
        else
            lose_host(world, host);
    }
    for (size_t i = 0; i < world->node_count; i++)
        sim_user_taint_out_of_service(world, sim_host_name(i), false);
}

/* --- the rules ---------------------------------------------------------------------------------------------------- */

static bool takes_effect(const json_t *object, const json_t *options) {
    const json_t *version = cc_json_path(options, "preconditions", "resourceVersion", NULL);

    return object && (!version || json_equal(version, cc_json_path(object, "metadata", "resourceVersion", NULL)));
}

static void check_node(struct sim_world *world, const char *name) {
    bool is_used = !world->has_registry || *sim_annotation(node_of(world, name), CC_KEY_PENDING_CHECKS) ||
                   *sim_annotation(node_of(world, name), CC_KEY_ONLY_COPY) ||
                   !cc_text_equal(sim_condition(node_of(world, name), "Ready", "status"), "Unknown");

    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next)
        is_used |= is_on(sim_pod(world, vm->pod), name);
    if (is_used)
        sim_violation(world, "j", "Node %s is deleted, and may lead to a guest", name);
}

static void check_pod(struct sim_world *world, const char *name) {
    struct sim_vm *vm = sim_ledger_of_pod(world, name);
    uint64_t owed = sim_base_owed(world, vm, sim_pod(world, name));

    /* A macOS guest, which the ledger does not follow, is still there when its host returns. */
    if (!vm)
        sim_note_forced(world, name, cc_json_text(cc_json_member(sim_pod(world, name), "spec"), "nodeName"));
    for (size_t i = 0; vm && i < world->node_count; i++) {
        const struct fake_vm *guest = sim_ledger_guest_on(world, i, vm);

        if (!is_on(sim_pod(world, name), world->nodes[i].name))
            continue;
        if (world->nodes[i].is_declared_dead)
            sim_user_give_up_pod(world, name);
        else if (guest && vk_vm_is_running(guest->record))
            sim_violation(world, "j", "pod %s is deleted by force, and its guest runs", name);
    }
    sim_base_promise(world, vm, owed, sim_pod(world, name));
}

void sim_lost_hosts_note_late_delete(struct sim_world *world, const char *path, const json_t *options) {
    const char *name = strrchr(path, '/') + 1;
    struct sim_vm *vm = strstr(path, "/pods/") ? sim_ledger_of_pod(world, name) : NULL;

    if (!vm || cc_json_int(options, "gracePeriodSeconds", -1) != 0 || !takes_effect(sim_pod(world, name), options))
        return;
    for (size_t i = 0; i < world->node_count; i++)
        if (world->nodes[i].is_declared_dead && is_on(sim_pod(world, name), world->nodes[i].name))
            sim_ledger_disown(world, vm, world->nodes[i].name);
}

void sim_lost_hosts_check_delete(struct sim_daemon *daemon, const char *path, const json_t *options) {
    struct sim_world *world = daemon->world;
    const char *name = strrchr(path, '/') + 1;

    if (strstr(path, "/nodes/") && takes_effect(node_of(world, name), options))
        check_node(world, name);
    if (!strstr(path, "/pods/") || daemon->kind != SIM_OPERATOR || !takes_effect(sim_pod(world, name), options))
        return;
    if (cc_json_int(options, "gracePeriodSeconds", -1) == 0)
        check_pod(world, name);
    else
        sim_base_note_release(world, name);
}
