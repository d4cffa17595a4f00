#include "fencing.h"

#include <sys/param.h>

#include "base/json.h"
#include "base/text.h"
#include "fleet/unused_node.h"
#include "isolation.h"
#include "lost_hosts.h"
#include "meta/host_loss.h"
#include "meta/keys.h"
#include "support/node/fake_host_internal.h"

#define DISCONNECT_MS 30000   /* from the last tick at which the agent was down or partitioned */
#define AFTER_FAULT_MS 300000 /* a call may hang for four minutes */

static const json_t *node_of(const struct sim_daemon *agent) {
    return fake_kube_get(agent->world->api, "nodes", "", agent->name);
}

static const struct vk_vm *running_vm(const struct sim_world *world, size_t host, const struct sim_vm *guest) {
    const struct fake_vm *vm = fake_vm_find(world->hosts[host], guest->name);

    return vm && vk_vm_is_running(vm->record) ? vm->record : NULL;
}

static bool has_pod_on(const struct sim_daemon *agent, const struct sim_vm *guest) {
    return cc_text_equal(cc_json_text(cc_json_member(sim_pod(agent->world, guest->pod), "spec"), "nodeName"),
                         agent->name);
}

/* --- the cloud controller ----------------------------------------------------------------------------------------- */

/* Imitates the chart's admission policy, for a Node that an administrator has not tainted. */
static bool is_deletion_admitted(const json_t *node) {
    const char *mark = sim_annotation(node, OP_KEY_UNUSED);

    return *mark && cc_text_equal(sim_condition(node, "Ready", "status"), "Unknown") &&
           cc_text_equal(sim_condition(node, "Ready", "lastTransitionTime"), mark);
}

/* A cloud controller finds no instance for a virtual Node, so it deletes the Node whenever admission allows that. */
static void run_cloud_controller(struct sim_daemon *agent) {
    struct sim_world *world = agent->world;

    if (!is_deletion_admitted(node_of(agent)))
        return;
    for (const struct sim_vm *guest = world->vms; guest; guest = guest->next)
        if (has_pod_on(agent, guest) && running_vm(world, agent->index, guest))
            sim_violation(world, "p", "a cloud controller deletes Node %s, where vm %s runs", agent->name, guest->name);
    sim_user_delete_node(world, agent->name);
}

/* --- no guest runs twice ------------------------------------------------------------------------------------------ */

static const char *set_uid_of(const struct sim_world *world, const struct sim_vm *guest) {
    return cc_text_or(cc_json_text(cc_json_member(sim_set(world, guest->set), "metadata"), "uid"), "");
}

/* Returns what is known of the guest's running VM on that host, or NULL if there is none or it never had a pod. The
 * notes name its set, because a later set of the same name has other guests, although their VMs have the same names. */
static json_t *notes_of(struct sim_daemon *agent, const struct sim_vm *guest) {
    const struct vk_vm *vm = running_vm(agent->world, agent->index, guest);

    if (!vm)
        return NULL;
    if (!agent->twins)
        agent->twins = json_object();
    if (sim_ledger_guest_on(agent->world, agent->index, guest) && has_pod_on(agent, guest) &&
        !sim_is_deleting(sim_pod(agent->world, guest->pod)))
        cc_json_set_new(agent->twins, vm->id, json_pack("{s:s}", "set", set_uid_of(agent->world, guest)));
    return json_object_get(agent->twins, vm->id);
}

static bool runs_elsewhere(const struct sim_daemon *agent, const struct sim_vm *guest) {
    const struct sim_world *world = agent->world;

    for (size_t i = 0; i < world->node_count; i++)
        if (i != agent->index && sim_ledger_guest_on(world, i, guest) && running_vm(world, i, guest))
            return true;
    return false;
}

/* An agent can do nothing while it is down or partitioned, and a failed call delays it. Each of these only moves the
 * deadline. */
static void follow_vm(struct sim_daemon *agent, const struct sim_vm *guest, json_t *notes) {
    struct sim_world *world = agent->world;
    int64_t now = sim_clock_ms(&world->clock);
    int64_t deadline = cc_json_int(notes, "deadline", now + DISCONNECT_MS);

    if (agent->is_cut_off || agent->is_dead || !agent->is_running || agent->starts != cc_json_int(notes, "starts", 0))
        deadline = MAX(deadline, now + DISCONNECT_MS);
    if (agent->faults != cc_json_int(notes, "faults", 0))
        deadline = MAX(deadline, now + AFTER_FAULT_MS);
    cc_json_set_int(notes, "deadline", deadline);
    if (now >= deadline && runs_elsewhere(agent, guest) &&
        cc_text_equal(cc_json_text(notes, "set"), set_uid_of(world, guest)) &&
        !sim_is_disconnected(agent, running_vm(world, agent->index, guest)))
        sim_violation(world, "p", "vm %s runs twice, and %s has had the time to disconnect it", guest->name,
                      agent->name);
}

static void follow_vms(struct sim_daemon *agent) {
    for (const struct sim_vm *guest = agent->world->vms; guest; guest = guest->next) {
        json_t *notes = notes_of(agent, guest);

        if (!notes)
            continue;
        if (guest->is_stray[agent->index] || !has_pod_on(agent, guest))
            follow_vm(agent, guest, notes);
        cc_json_set_int(notes, "starts", agent->starts);
        cc_json_set_int(notes, "faults", agent->faults);
    }
}

void sim_fencing_tick(struct sim_world *world) {
    /* The VMs of those scenarios are from a release that kept no journal, so no agent can tell whose they are. */
    bool are_unknown =
        world->options && world->options->scenario && cc_text_starts_with(world->options->scenario->name, "stray");

    for (size_t i = 0; i < world->node_count; i++) {
        if (!world->nodes[i].world) /* the comparison with a real API server has no daemons */
            continue;
        if (world->has_cloud)
            run_cloud_controller(&world->nodes[i]);
        if (!are_unknown)
            follow_vms(&world->nodes[i]);
    }
}

void sim_host_taint_wrongly(struct sim_world *world, size_t host, int64_t ms) {
    struct sim_daemon *agent = &world->nodes[host];

    agent->is_cut_off = agent->is_declared_dead = true;
    sim_user_taint_out_of_service(world, sim_host_name(host), true);
    for (int64_t left = ms; left > 0 && agent->is_cut_off; left -= 1000)
        sim_sleep(world, 1000);
    agent->is_cut_off = false;
    /* A deletion that the operator decided on during the partition may arrive late. */
    sim_sleep(world, 90000);
    agent->is_declared_dead = false;
}
