#include "autoscaler.h"

#include "base/json.h"
#include "base/text.h"
#include "hosts/guard_objects.h"
#include "hosts/placeholder.h"
#include "lost_hosts.h"
#include "meta/host_protection.h"
#include "scenarios.h"

#define SCAN_MS 5000 /* also from the taint to the deletion */
#define UNNEEDED_SCANS 8
#define PATIENCE_MS 900000
#define TEMPLATE(metadata)                                                                                             \
    "{'apiVersion':'v1','kind':'PodTemplate','template':{'spec':{'containers':[{'name':'c','image':'i'}]}},"           \
    "'metadata':{'namespace':'" SIM_GUARD_NAMESPACE "'," metadata "}}"

bool sim_is_autoscaled(const struct sim_world *world) {
    return world->options->scenario && world->options->scenario->play == story_autoscaler;
}

void sim_autoscaler_install(struct sim_world *world) {
    fake_kube_add_resource(world->api, "v1", "PodTemplate", "podtemplates", true);
    fake_kube_add_resource(world->api, "policy/v1", "PodDisruptionBudget", "poddisruptionbudgets", true);
    fake_kube_put_text(world->api, TEMPLATE("'name':'" OP_GUARD_TEMPLATE "'"));
    fake_kube_put_text(world->api, TEMPLATE("'name':'placeholder','labels':{'" OP_KEY_PLACEHOLDER "':'default'}"));
}

/* --- the autoscaler, for a node group of at most one host --------------------------------------------------------- */

static const json_t *host_of(const struct sim_world *world) {
    return fake_kube_get(world->api, "nodes", "", sim_host_name(0));
}

static bool is_bound(const struct sim_world *world, const char *pod) {
    return fake_kube_text(world->api, "pods", SIM_GUARD_NAMESPACE, pod, "spec/nodeName") != NULL;
}

static bool has_pods(const struct sim_world *world) {
    return is_bound(world, "placeholder") || is_bound(world, "cocoon-guard-host-0");
}

static void set_taint(struct sim_world *world, bool on) {
    fake_kube_touch(world->api, "nodes", "", sim_host_name(0),
                    on ? "{'spec':{'taints':[{'key':'ToBeDeletedByClusterAutoscaler','effect':'NoSchedule'}]}}"
                       : "{'spec':{'taints':null}}");
}

static void scale_up(struct sim_world *world) {
    if (!fake_kube_get(world->api, "pods", SIM_GUARD_NAMESPACE, "placeholder") || has_pods(world))
        return;
    if (!host_of(world))
        sim_host_replace(world, 0);
    fake_kube_touch(world->api, "pods", SIM_GUARD_NAMESPACE, "placeholder", "{'spec':{'nodeName':'host-0'}}");
}

/* After the taint, only a pod stops the removal. */
CC_YIELDS static void scale_down(struct sim_world *world) {
    set_taint(world, true);
    if (cc_sleep_ms(SCAN_MS, NULL) != 0 || has_pods(world)) {
        set_taint(world, false);
        return;
    }
    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next)
        if (sim_ledger_guest_on(world, 0, vm) || sim_ledger_tag_value(world, vm->name) < vm->value)
            sim_violation(world, "j", "the autoscaler removes a host that has the only copy of vm %s", vm->name);
    sim_host_lose(world, 0);
    sim_user_delete_node(world, sim_host_name(0));
}

CC_YIELDS static void autoscale(void *arg) {
    struct sim_world *world = arg;

    for (int unneeded = 0; cc_sleep_ms(SCAN_MS, NULL) == 0;) {
        scale_up(world);
        bool is_kept =
            !host_of(world) || has_pods(world) || *sim_annotation(host_of(world), CC_KEY_SCALE_DOWN_DISABLED);

        unneeded = is_kept ? 0 : unneeded + 1;
        if (unneeded >= UNNEEDED_SCANS)
            scale_down(world);
    }
}

/* --- the scenario ------------------------------------------------------------------------------------------------- */

static bool is_removed(const struct sim_world *world) {
    return !host_of(world);
}

static bool has_guest_pod(const struct sim_world *world) {
    return sim_pod(world, "a-0") != NULL;
}

static bool is_empty(const struct sim_world *world) {
    return !has_guest_pod(world) && !has_pods(world);
}

static bool is_running(const struct sim_world *world) {
    return cc_text_equal(sim_condition(sim_pod(world, "a-0"), "Ready", "status"), "True") &&
           !fake_kube_get(world->api, "pods", SIM_GUARD_NAMESPACE, "placeholder");
}

CC_YIELDS static void await(struct sim_world *world, bool (*holds)(const struct sim_world *), const char *failure) {
    for (int64_t ms = 0; ms < PATIENCE_MS && !world->is_failed && !holds(world); ms += 50)
        sim_sleep(world, 50);
    if (!holds(world))
        sim_violation(world, "j", "%s", failure);
}

void story_autoscaler(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.releases = true, .policy = "never"});
    struct cc_fiber *autoscaler = cc_fiber_start(world->loop, "autoscaler", autoscale, world);

    story_suspend(world, true);
    await(world, is_removed, "an empty host is not removed");
    sim_sleep(world, 90000); /* until its virtual Node is not Ready, in case the operator missed the taint */
    story_suspend(world, false);
    await(world, is_running, "a waiting guest brings no host, or its placeholder stays");
    sim_sleep(world, (int64_t)2 * UNNEEDED_SCANS * SCAN_MS);

    /* The operator fails after it has created a pod, and before that is scheduled onto the empty host. */
    story_suspend(world, true);
    await(world, is_empty, "the host of a suspended set keeps its guard");
    story_suspend(world, false);
    await(world, has_guest_pod, "the set gets no pod");
    world->operators[0].is_read_only = true;
    sim_sleep(world, (int64_t)2 * UNNEEDED_SCANS * SCAN_MS);
    world->operators[0].is_read_only = false;

    cc_fiber_join_p(&autoscaler);
    if (is_removed(world))
        sim_host_replace(world, 0);
    story_settle(world);
    story_delete_set(world);
}
