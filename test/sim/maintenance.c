/* What administrators do to a cluster: evictions, cordons, admission webhooks and orderly shutdowns. */
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"
#include "sim.h"
#include "full_memory.h"
#include "support/node/fake_host_internal.h"

#define MERGE_PATCH "application/merge-patch+json"
#define REBOOT_MS 20000

bool sim_is_evicted(const json_t *pod) {
    return sim_is_deleting(pod) && cc_text_equal(sim_condition(pod, "DisruptionTarget", "status"), "True") &&
           cc_text_equal(sim_annotation(pod, CC_KEY_DISRUPTION_POLICY), CC_DISRUPTION_HIBERNATE);
}

static bool discards(const json_t *set) {
    return cc_text_equal(cc_json_text(cc_json_member(set, "spec"), "disruptionPolicy"), CC_DISRUPTION_DISCARD);
}

bool sim_finish_eviction(struct sim_world *world, const char *name) {
    struct sim_vm *vm = sim_ledger_of_pod(world, name);
    json_t *pod cc_cleanup(cc_json_decref_p) = json_incref((json_t *)sim_pod(world, name));
    char path[128];

    snprintf(path, sizeof path, "/api/v1/namespaces/" SIM_NAMESPACE "/pods/%s", name);
    if (!sim_user_send(world, "DELETE", path, NULL, NULL))
        return false;
    if (vm && discards(sim_set(world, vm->set)))
        sim_permit_deletion(world, vm, pod);
    return true;
}

/* As the Eviction API, the scheduler's preemption and the taint manager do it: the condition first, then the DELETE. */
bool sim_user_evict_pod(struct sim_world *world, const char *name) {
    json_t *condition cc_cleanup(cc_json_decref_p) = sim_json(
        "{'status':{'conditions':[{'type':'DisruptionTarget','status':'True','reason':'EvictionByEvictionAPI'}]}}");
    char path[128];

    snprintf(path, sizeof path, "/api/v1/namespaces/" SIM_NAMESPACE "/pods/%s/status", name);
    return sim_user_send(world, "PATCH", path, "application/strategic-merge-patch+json", condition) &&
           sim_finish_eviction(world, name);
}

bool sim_user_set_disruption_policy(struct sim_world *world, const char *set, const char *policy) {
    char *patch cc_cleanup(cc_free_p) = cc_xasprintf("{'spec':{'disruptionPolicy':'%s'}}", policy);
    bool done = sim_user_patch_set(world, set, patch);

    for (struct sim_vm *vm = world->vms; vm && done && discards(sim_set(world, set)); vm = vm->next)
        if (cc_text_equal(vm->set, set) && sim_is_evicted(sim_pod(world, vm->pod)))
            sim_permit_deletion(world, vm, sim_pod(world, vm->pod));
    return done;
}

bool sim_is_cordoned(const struct sim_world *world, const char *node) {
    return cc_json_bool(cc_json_member(fake_kube_get(world->api, "nodes", "", node), "spec"), "unschedulable");
}

bool sim_user_cordon(struct sim_world *world, const char *node, bool on) {
    json_t *patch cc_cleanup(cc_json_decref_p) =
        sim_json(on ? "{'spec':{'unschedulable':true}}" : "{'spec':{'unschedulable':null}}");
    char path[128];

    snprintf(path, sizeof path, "/api/v1/nodes/%s", node);
    return sim_user_send(world, "PATCH", path, MERGE_PATCH, patch);
}

bool sim_user_drain(struct sim_world *world, const char *node) {
    if (!sim_user_cordon(world, node, true))
        return false;
    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next)
        if (cc_text_equal(cc_json_text(cc_json_member(sim_pod(world, vm->pod), "spec"), "nodeName"), node))
            sim_user_evict_pod(world, vm->pod);
    return true;
}

void sim_admit_pod(const struct sim_world *world, json_t *pod) {
    json_t *container = json_array_get(cc_json_path(pod, "spec", "containers", NULL), 0);
    json_t *requests = cc_json_path(container, "resources", "requests", NULL);

    if (world->has_webhook && requests)
        cc_json_set_text(requests, "cpu", "250m");
}

bool sim_host_shut_down(struct sim_world *world, size_t node) {
    struct sim_daemon *daemon = &world->nodes[node];

    if (daemon->is_dead || !daemon->is_running || daemon->wants_stop)
        return false;
    sim_trace(world, "disaster", "host of node-%zu shuts down", node);
    daemon->is_shutting_down = true;
    daemon->restart_ms = REBOOT_MS;
    sim_daemon_stop(daemon);
    return true;
}

/* A guest that still runs, because its daemon was killed or its save failed, dies with its host. */
void sim_host_power_off(struct sim_world *world, size_t node) {
    world->nodes[node].is_shutting_down = false;
    for (struct fake_vm *vm = world->hosts[node]->vms; vm; vm = vm->next) {
        struct sim_vm *known = sim_ledger_vm(world, vm->record->name);

        if (!vk_vm_is_running(vm->record))
            continue;
        if (known)
            sim_ledger_permit_awake(world, known, "its host went down before it was saved");
        fake_vm_set_state(world->hosts[node], vm, "stopped", false);
    }
}
