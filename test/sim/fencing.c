#include "fencing.h"

#include "base/json.h"
#include "base/text.h"
#include "fleet/unused_node.h"
#include "isolation.h"
#include "lost_hosts.h"
#include "meta/host_loss.h"
#include "meta/keys.h"
#include "support/node/fake_host_internal.h"

#define DISCONNECT_MS 25000 /* from the first tick after the partition, which is up to 5 s after its end */

static const json_t *node_of(const struct sim_daemon *agent) {
    return fake_kube_get(agent->world->api, "nodes", "", agent->name);
}

static bool is_ready(const struct sim_daemon *agent) {
    return cc_text_equal(sim_condition(node_of(agent), "Ready", "status"), "True");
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

/* --- the end of a partition --------------------------------------------------------------------------------------- */

static const char *set_uid_of(const struct sim_world *world, const struct sim_vm *guest) {
    return cc_text_or(cc_json_text(cc_json_member(sim_set(world, guest->set), "metadata"), "uid"), "");
}

/* A later set of the same name has other guests, although their VMs have the same names. */
static void note_sets(struct sim_daemon *agent) {
    if (!agent->node_core)
        return;
    if (!agent->partition.sets)
        agent->partition.sets = json_object();
    for (const struct sim_vm *guest = agent->world->vms; guest; guest = guest->next) {
        const struct vk_vm *vm = running_vm(agent->world, agent->index, guest);

        if (vm && has_pod_on(agent, guest))
            cc_json_set_text(agent->partition.sets, vm->id, set_uid_of(agent->world, guest));
    }
}

/* The promise holds for an agent that keeps running, and meets no other fault. */
static void note_partition(struct sim_daemon *agent) {
    struct sim_partition *partition = &agent->partition;

    if (!partition->abandoned)
        *partition = (struct sim_partition){json_object(), .starts = agent->starts, .sets = partition->sets};
    partition->faults = agent->faults;
    partition->ended = (struct cc_mono){0};
    for (const struct sim_vm *guest = agent->world->vms; guest; guest = guest->next) {
        const struct vk_vm *vm = running_vm(agent->world, agent->index, guest);

        if (vm && !has_pod_on(agent, guest))
            cc_json_set_new(partition->abandoned, vm->id, json_true());
    }
}

static void check_disconnected(struct sim_daemon *agent) {
    struct sim_world *world = agent->world;

    for (const struct sim_vm *guest = world->vms; guest; guest = guest->next) {
        const struct vk_vm *vm = running_vm(world, agent->index, guest);

        if (!vm || !json_object_get(agent->partition.abandoned, vm->id) || sim_is_disconnected(agent, vm))
            continue;
        if (!cc_text_equal(cc_json_text(agent->partition.sets, vm->id), set_uid_of(world, guest)))
            continue;
        for (size_t other = 0; other < world->node_count; other++)
            if (other != agent->index && running_vm(world, other, guest) && has_pod_on(&world->nodes[other], guest))
                sim_violation(world, "p", "vm %s runs twice 30 s after the partition of %s", guest->name, agent->name);
    }
}

static void follow_partition(struct sim_daemon *agent) {
    struct sim_partition *partition = &agent->partition;
    struct cc_mono now = cc_loop_now_mono(agent->world->loop);

    if (agent->is_cut_off && !is_ready(agent) && !agent->is_dead) {
        note_partition(agent);
    } else if (agent->is_cut_off || agent->is_dead || agent->starts != partition->starts ||
               agent->faults != partition->faults) {
        json_decref(cc_take(partition->abandoned));
    } else if (partition->ended.ns == 0) {
        partition->ended = now;
    } else if (cc_mono_diff_ms(now, partition->ended) >= DISCONNECT_MS) {
        check_disconnected(agent);
    }
}

void sim_fencing_tick(struct sim_world *world) {
    for (size_t i = 0; i < world->node_count; i++) {
        if (!world->nodes[i].world) /* the comparison with a real API server has no daemons */
            continue;
        if (world->has_cloud)
            run_cloud_controller(&world->nodes[i]);
        note_sets(&world->nodes[i]);
        follow_partition(&world->nodes[i]);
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
