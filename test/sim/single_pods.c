/* Pods that users write themselves, without a set, in one run of three: one whose VM runs elsewhere and is nobody's to
 * touch, one with a VM of its own, and one that asks for a snapshot of another hypervisor, which its node refuses. */
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"
#include "returns.h"
#include "sim.h"

#define ONE_RUN_IN 3
#define ACTION_MEAN_MS 25000
#define MISTAKE_ONE_IN 8
#define REFUSAL "cannot be cloned onto backend"

struct single {
    const char *name, *vm_name, *annotations;
    bool is_elsewhere, is_refused;
};

static const struct single singles[] = {
    {.name = "elsewhere",
     .vm_name = "vk-ns-elsewhere-5f3a90",
     .annotations = "'cocoonset.cocoonstack.io/managed':'false','vm.cocoonstack.io/id':'qemu-9',"
                    "'vm.cocoonstack.io/ip':'" SIM_STATIC_IP "','cocoonset.cocoonstack.io/os':'windows'",
     .is_elsewhere = true},
    {.name = "single",
     .vm_name = "vk-ns-single-5e622b",
     .annotations = "'cocoonset.cocoonstack.io/managed':'true','cocoonset.cocoonstack.io/mode':'run',"
                    "'cocoonset.cocoonstack.io/os':'linux','vm.cocoonstack.io/backend':'cloud-hypervisor',"
                    "'cocoonset.cocoonstack.io/image':'r/y:1','" CC_KEY_PROBE_PORT "':'2222'"},
    {.name = "mismatch",
     .vm_name = "vk-ns-mismatch-9fbd25",
     .annotations = "'cocoonset.cocoonstack.io/managed':'true','cocoonset.cocoonstack.io/mode':'clone',"
                    "'cocoonset.cocoonstack.io/os':'linux','vm.cocoonstack.io/backend':'firecracker',"
                    "'cocoonset.cocoonstack.io/image':'r/base:1'",
     .is_refused = true},
};

static bool create(struct sim_world *world, const struct single *single) {
    char *text cc_cleanup(cc_free_p) =
        cc_xasprintf("{'apiVersion':'v1','kind':'Pod','metadata':{'name':'%s','namespace':'%s','annotations':{"
                     "'vm.cocoonstack.io/name':'%s',%s}},'spec':{'containers':[{'name':'agent','image':'r/y:1'}],"
                     "'tolerations':[{'key':'virtual-kubelet.io/provider','operator':'Exists'}]}}",
                     single->name, SIM_NAMESPACE, single->vm_name, single->annotations);

    return sim_user_create_pod(world, text);
}

static bool remove_pod(struct sim_world *world, const struct single *single) {
    bool by_force = world->has_force && sim_random_below(&world->singles_random, 2) == 0;

    return by_force ? sim_user_force_pod(world, single->name) : sim_user_delete_pod(world, single->name);
}

static void act(struct sim_world *world) {
    /* The images to clone from are not in every run. */
    size_t count = CC_ARRAY_LENGTH(singles) - !world->has_clones;
    const struct single *single = &singles[sim_random_below(&world->singles_random, count)];
    const json_t *pod = sim_pod(world, single->name);
    enum sim_action action = pod ? SIM_DELETE_SINGLE : SIM_CREATE_SINGLE;

    if (pod && sim_is_deleting(pod))
        return;
    world->user_errs = sim_random_below(&world->singles_random, MISTAKE_ONE_IN) == 0;
    world->result->tally.actions[action][0]++;
    world->result->tally.actions[action][1] += pod ? remove_pod(world, single) : create(world, single);
}

void sim_singles_run(void *arg) {
    struct sim_world *world = arg;

    if (sim_random_below(&world->singles_random, ONE_RUN_IN) != 0)
        return;
    while (world->faults_on && !world->is_ended) {
        act(world);
        if (cc_sleep_ms(sim_random_between(&world->singles_random, 0, 2 * ACTION_MEAN_MS), NULL) != 0)
            return;
    }
}

void sim_singles_remove_strays(struct sim_world *world) {
    for (const struct single *single = singles; single < singles + CC_ARRAY_LENGTH(singles); single++) {
        if (!sim_asks_to_remove_stray(sim_pod(world, single->name)))
            continue;
        for (size_t i = 0; i < world->node_count; i++) {
            if (!sim_may_have_stray(&world->nodes[i], single->name) ||
                !fake_host_has_vm(world->hosts[i], single->vm_name))
                continue;
            sim_trace(world, "user", "vm rm %s on node-%zu", single->vm_name, i);
            fake_host_lose_vm(world->hosts[i], single->vm_name, true);
        }
    }
}

/* --- what must hold -------------------------------------------------------------------------------------------------
 */

static const char *node_with(const struct sim_world *world, const struct single *single) {
    const char *bound = cc_json_text(cc_json_member(sim_pod(world, single->name), "spec"), "nodeName");

    for (size_t i = 0; i < world->node_count; i++)
        if (fake_host_has_vm(world->hosts[i], single->vm_name) &&
            (cc_text_equal(bound, world->nodes[i].name) || !sim_may_have_stray(&world->nodes[i], single->name)))
            return world->nodes[i].name;
    return NULL;
}

static bool is_as_asked(const struct single *single, const json_t *pod, const char *node) {
    if (single->is_refused)
        return !node && strstr(sim_annotation(pod, CC_KEY_LIFECYCLE_MESSAGE), REFUSAL);
    return cc_text_equal(sim_condition(pod, "Ready", "status"), "True") &&
           cc_text_equal(node, single->is_elsewhere ? NULL : cc_json_text(cc_json_member(pod, "spec"), "nodeName"));
}

static bool rests(struct sim_world *world, const struct single *single, char *buffer, size_t bytes) {
    const json_t *pod = sim_pod(world, single->name);
    const char *node = node_with(world, single);

    if (!pod && (!node || sim_reports_lost_vm(world, single->vm_name)))
        return true;
    if (pod && !sim_is_deleting(pod) &&
        (is_as_asked(single, pod, node) ||
         cc_text_equal(sim_condition(pod, "PodScheduled", "reason"), "Unschedulable")))
        return true;
    snprintf(buffer, bytes, "pod %s is %s (lifecycle %s: %.120s), its vm is on %s", single->name,
             !pod                   ? "gone"
             : sim_is_deleting(pod) ? "being deleted"
                                    : "not as it was asked for",
             sim_annotation(pod, CC_KEY_LIFECYCLE_STATE), sim_annotation(pod, CC_KEY_LIFECYCLE_MESSAGE),
             node ? node : "no node");
    return false;
}

bool sim_singles_rest(struct sim_world *world, char *buffer, size_t bytes) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(singles); i++)
        if (!rests(world, &singles[i], buffer, bytes))
            return false;
    return true;
}
