/* What kube-controller-manager does about nodes: one that is silent is tainted and its pods are not ready; the pods of
 * one that was deleted go at once. Pods of sets tolerate the taint for ever, so nothing is evicted. */
#include "base/json.h"
#include "base/text.h"
#include "base_failovers.h"
#include "fencing.h"
#include "lost_hosts.h"
#include "sim.h"

#define LEASE_LIMIT_S 40
#define TAINT_UNREACHABLE "node.kubernetes.io/unreachable"

/* The real controller times a renewal by its own clock. */
static bool is_lease_fresh(const struct sim_world *world, size_t host) {
    const char *text =
        fake_kube_text(world->api, "leases", "kube-node-lease", world->nodes[host].name, "spec/renewTime");
    struct cc_wall renewed;

    if (!text || !cc_rfc3339_parse(text, &renewed))
        return false;
    int64_t age_ns = cc_loop_now_wall(world->loop).ns - renewed.ns + world->clock.skew_ns[host];
    return age_ns < LEASE_LIMIT_S * CC_NS_PER_S;
}

static json_t *ready_condition(const json_t *object) {
    return sim_find_by(cc_json_path(object, "status", "conditions", NULL), "type", "Ready");
}

static bool is_ready(const json_t *object) {
    return cc_text_equal(cc_json_text(ready_condition(object), "status"), "True");
}

static bool is_tainted(const json_t *node) {
    return sim_find_by(cc_json_path(node, "spec", "taints", NULL), "key", TAINT_UNREACHABLE);
}

static void set_taint(json_t *node, bool on) {
    json_t *taints = json_array(), *taint;
    size_t index;

    json_array_foreach (cc_json_path(node, "spec", "taints", NULL), index, taint)
        if (!cc_text_equal(cc_json_text(taint, "key"), TAINT_UNREACHABLE))
            json_array_append(taints, taint);
    if (on)
        cc_json_append_new(taints, json_pack("{s:s,s:s}", "key", TAINT_UNREACHABLE, "effect", "NoSchedule"));
    cc_json_set_new(json_object_get(node, "spec"), "taints", taints);
}

/* True: its pods have to be looked at. */
static bool judge_node(struct sim_world *world, size_t host) {
    const char *name = world->nodes[host].name;
    const json_t *node = fake_kube_get(world->api, "nodes", "", name);
    if (!node)
        return true;
    bool fresh = is_lease_fresh(world, host);

    /* An agent that is back puts its condition right first. */
    if (fresh ? !is_tainted(node) || !is_ready(node)
              : is_tainted(node) && cc_text_equal(sim_condition(node, "Ready", "status"), "Unknown"))
        return false;
    json_t *copy cc_cleanup(cc_json_decref_p) = json_deep_copy(node);

    set_taint(copy, !fresh);
    if (!fresh && ready_condition(copy)) {
        cc_json_set_text(ready_condition(copy), "status", "Unknown");
        cc_json_set_text(ready_condition(copy), "reason", "NodeStatusUnknown");
    }
    fake_kube_put(world->api, copy);
    sim_trace(world, "cluster", "%s is %s", name, fresh ? "reachable" : "unreachable");
    return !fresh;
}

static void judge_pod(struct sim_world *world, const json_t *pod) {
    const char *node_name = cc_json_text(cc_json_member(pod, "spec"), "nodeName");
    if (cc_text_is_empty(node_name))
        return;
    const json_t *node = fake_kube_get(world->api, "nodes", "", node_name);

    if (!node) {
        const char *name = cc_json_text(cc_json_member(pod, "metadata"), "name");
        struct sim_vm *vm = sim_ledger_of_pod(world, name);
        bool is_protected = vm && sim_named_is_protected(world, vm);
        uint64_t base = sim_base_owed(world, vm, pod);

        sim_user_force_pod(world, name);
        sim_base_promise(world, vm, base, pod);
        if (is_protected)
            sim_named_note_node_loss(vm, pod);
    } else if (!is_ready(node) && is_ready(pod)) {
        json_t *copy cc_cleanup(cc_json_decref_p) = json_deep_copy(pod);

        cc_json_set_text(ready_condition(copy), "status", "False");
        fake_kube_put(world->api, copy);
    }
}

void sim_nodes_judge(struct sim_world *world) {
    bool concerns_pods = false;

    for (size_t i = 0; i < world->node_count; i++) {
        sim_host_set_ready(world, i,
                           !(world->nodes[i].is_lost || world->nodes[i].is_cut_off) || is_lease_fresh(world, i));
        concerns_pods |= judge_node(world, i);
    }
    if (concerns_pods)
        sim_for_each_pod(world, judge_pod);
    sim_fencing_tick(world);
}
