/* What a cluster does beside the API server: scheduler, garbage collector, node lifecycle, bookmarks; and guests that
 * work. None of it ever fails. */
#include <stdio.h>
#include <string.h>

#include "autoscaler.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "domains.h"
#include "lost_hosts.h"
#include "late_requests.h"
#include "meta/keys.h"
#include "pools.h"
#include "mounts.h"
#include "platforms.h"
#include "reboots.h"
#include "sim.h"
#include "tenants.h"
#include "support/fake_kube_internal.h"

#define TICK_MS 500
#define NODE_MONITOR_MS 5000 /* as kube-controller-manager */
#define BOOKMARK_MS 60000
#define GROW_MS 7000

void sim_for_each_pod(struct sim_world *world, void (*fn)(struct sim_world *world, const json_t *pod)) {
    const struct fake_resource *pods = fake_resource_find(world->api, "v1", "pods");
    size_t count = 0;
    json_t **items = cc_xcalloc(world->api->object_count + 1, sizeof *items);

    for (size_t i = 0; i < world->api->object_count; i++)
        if (world->api->objects[i]->resource == pods &&
            !cc_text_equal(world->api->objects[i]->namespace, SIM_GUARD_NAMESPACE))
            items[count++] = json_incref(world->api->objects[i]->json);
    for (size_t i = 0; i < count; i++) {
        fn(world, items[i]);
        json_decref(items[i]);
    }
    free(items);
}

static const json_t *metadata_of(const json_t *object) {
    return cc_json_member(object, "metadata");
}

static bool is_terminal(const json_t *pod) {
    const char *phase = cc_json_text(cc_json_member(pod, "status"), "phase");
    return cc_text_equal(phase, "Failed") || cc_text_equal(phase, "Succeeded");
}

json_t *sim_find_by(const json_t *array, const char *key, const char *value) {
    size_t index;
    json_t *item;

    json_array_foreach ((json_t *)array, index, item)
        if (cc_text_equal(cc_json_text(item, key), value))
            return item;
    return NULL;
}

const char *sim_condition(const json_t *object, const char *type, const char *member) {
    return cc_text_or(
        cc_json_text(sim_find_by(cc_json_path(object, "status", "conditions", NULL), "type", type), member), "");
}

/* --- scheduler -----------------------------------------------------------------------------------------------------
 */

static size_t seats_taken(const struct sim_world *world, const char *node) {
    const struct fake_resource *pods = fake_resource_find(world->api, "v1", "pods");
    size_t count = 0;

    for (size_t i = 0; i < world->api->object_count; i++) {
        const json_t *json = world->api->objects[i]->json;
        count += world->api->objects[i]->resource == pods && !is_terminal(json) &&
                 cc_text_equal(cc_json_text(cc_json_member(json, "spec"), "nodeName"), node);
    }
    return count;
}

static bool labels_match(const json_t *node, const json_t *selector) {
    const json_t *labels = cc_json_member(metadata_of(node), "labels");
    const char *key;
    json_t *value;

    json_object_foreach ((json_t *)selector, key, value)
        if (!cc_text_equal(cc_json_text(labels, key), json_string_value(value)))
            return false;
    return true;
}

/* What a toleration leaves out matches everything. */
static bool matches(const json_t *toleration, const json_t *taint, const char *member) {
    const char *wanted = cc_json_text(toleration, member);
    return cc_text_is_empty(wanted) || cc_text_equal(wanted, cc_json_text(taint, member));
}

static bool tolerates(const json_t *spec, const json_t *taint) {
    size_t index;
    json_t *toleration;

    json_array_foreach (cc_json_member(spec, "tolerations"), index, toleration)
        if (matches(toleration, taint, "key") && matches(toleration, taint, "effect") &&
            (cc_text_equal(cc_json_text(toleration, "operator"), "Exists") ||
             cc_text_equal(cc_json_text(toleration, "value"), cc_json_text(taint, "value"))))
            return true;
    return cc_text_equal(cc_json_text(taint, "effect"), "PreferNoSchedule");
}

static bool tolerates_node(const json_t *spec, const json_t *node) {
    size_t index;
    json_t *taint;

    json_array_foreach (cc_json_path(node, "spec", "taints", NULL), index, taint)
        if (!tolerates(spec, taint))
            return false;
    return true;
}

/* Of the operator's preferences, only the first counts here, if it names a host. */
static const char *affinity_host(const json_t *term) {
    const json_t *expression = json_array_get(cc_json_member(term, "matchExpressions"), 0);
    return cc_text_or(json_string_value(json_array_get(cc_json_member(expression, "values"), 0)), "");
}

static bool is_fit(const struct sim_world *world, const json_t *pod, const char *name) {
    const json_t *node = fake_kube_get(world->api, "nodes", "", name);
    const json_t *spec = cc_json_member(pod, "spec");

    if (!node || !tolerates_node(spec, node) || sim_is_cordoned(world, name))
        return false;
    /* It stands for the taint that Kubernetes derives from it. */
    if (cc_text_equal(sim_condition(node, "MemoryPressure", "status"), "True"))
        return false;
    if (!labels_match(node, cc_json_member(spec, "nodeSelector")))
        return false;
    if (!sim_affinity_admits(pod, cc_json_path(node, "metadata", "labels", NULL)))
        return false;
    return seats_taken(world, name) < SIM_SEATS + world->extra_seats;
}

/* The operator's only preference with several fields or with NotIn is that against nodes which have lacked memory. */
static bool is_avoided(const json_t *preference, const char *name) {
    const json_t *field;
    size_t index;

    json_array_foreach (cc_json_member(preference, "matchFields"), index, field)
        if (cc_text_equal(cc_json_text(field, "operator"), "NotIn") &&
            cc_text_equal(json_string_value(json_array_get(cc_json_member(field, "values"), 0)), name))
            return true;
    return false;
}

static const char *choose_node(struct sim_world *world, const json_t *pod) {
    const json_t *preferred = cc_json_path(cc_json_member(pod, "spec"), "affinity", "nodeAffinity",
                                           "preferredDuringSchedulingIgnoredDuringExecution", NULL);
    const json_t *preference = cc_json_member(json_array_get(preferred, 0), "preference");
    const char *wish = affinity_host(preference), *last_resort = NULL;
    size_t first = sim_random_below(&world->cluster_random, world->node_count);
    const char *best = NULL;
    const json_t *requests =
        cc_json_path(json_array_get(cc_json_path(pod, "spec", "containers", NULL), 0), "resources", "requests", NULL);

    /* Nodes otherwise count only their pods. Users edit their sets to this size to have it refused. */
    if (cc_text_equal(cc_json_text(requests, "memory"), "500Gi"))
        return NULL;
    for (size_t i = 0; i < world->node_count; i++) {
        const char *name = world->nodes[(first + i) % world->node_count].name;
        if (!is_fit(world, pod, name))
            continue;
        if (cc_text_equal(name, wish))
            return name;
        if (is_avoided(preference, name))
            last_resort = name;
        else if (!best || seats_taken(world, name) < seats_taken(world, best))
            best = name;
    }
    return best ? best : last_resort;
}

static void set_scheduled(struct sim_world *world, const json_t *pod, const char *node) {
    if (!node && cc_text_equal(sim_condition(pod, "PodScheduled", "status"), "False"))
        return;
    json_t *copy cc_cleanup(cc_json_decref_p) = json_deep_copy(pod);
    json_t *status = json_object_get(copy, "status");
    json_t *conditions = json_object_get(status, "conditions");
    json_t *old = sim_find_by(conditions, "type", "PodScheduled");

    if (!conditions) {
        conditions = json_array();
        cc_json_set_new(status, "conditions", conditions);
    }
    if (!old) {
        old = json_pack("{s:s,s:n}", "type", "PodScheduled", "lastProbeTime");
        json_array_append_new(conditions, old);
    }
    cc_json_set_new(old, "lastTransitionTime", fake_time(world->api, 0));
    cc_json_set_text(old, "status", node ? "True" : "False");
    if (node) {
        json_object_del(old, "reason");
        json_object_del(old, "message");
        cc_json_set_text(json_object_get(copy, "spec"), "nodeName", node);
    } else {
        cc_json_set_text(old, "reason", "Unschedulable");
        cc_json_set_text(old, "message", "0/3 nodes are available");
        cc_json_set_int(old, "observedGeneration", cc_json_int(metadata_of(pod), "generation", 1));
    }
    /* A binding is no change of the spec. */
    cc_json_set_int(json_object_get(copy, "metadata"), "generation", cc_json_int(metadata_of(pod), "generation", 1));
    fake_kube_put(world->api, copy);
    sim_trace(world, "scheduler", "%s -> %s", cc_json_text(metadata_of(pod), "name"), node ? node : "no node");
}

static void schedule(struct sim_world *world, const json_t *pod) {
    const char *scheduler = cc_json_text(cc_json_member(pod, "spec"), "schedulerName");

    if (!cc_text_is_empty(scheduler) && strcmp(scheduler, "default-scheduler") != 0)
        return;
    if (sim_is_deleting(pod) || is_terminal(pod) ||
        !cc_text_is_empty(cc_json_text(cc_json_member(pod, "spec"), "nodeName")))
        return;
    set_scheduled(world, pod, choose_node(world, pod));
}

/* --- garbage collector ----------------------------------------------------------------------------------------------
 */

static void delete_pod(struct sim_world *world, const json_t *pod, const char *why) {
    char path[160];

    snprintf(path, sizeof path, "/api/v1/namespaces/%s/pods/%s", cc_json_text(metadata_of(pod), "namespace"),
             cc_json_text(metadata_of(pod), "name"));
    sim_trace(world, "cluster", "delete pod %s: %s", cc_json_text(metadata_of(pod), "name"), why);
    fake_kube_request(world->api, "DELETE", path, NULL, NULL, NULL);
}

static void collect_garbage(struct sim_world *world, const json_t *pod) {
    const json_t *owner = json_array_get(cc_json_member(metadata_of(pod), "ownerReferences"), 0);
    const json_t *set = owner ? fake_kube_get(world->api, "cocoonsets", cc_json_text(metadata_of(pod), "namespace"),
                                              cc_json_text(owner, "name"))
                              : NULL;

    if (!owner || sim_is_deleting(pod))
        return;
    if (!set || !cc_text_equal(cc_json_text(metadata_of(set), "uid"), cc_json_text(owner, "uid")))
        delete_pod(world, pod, "its set is gone");
}

/* --- the fiber ------------------------------------------------------------------------------------------------------
 */

void sim_cluster_run(void *arg) {
    struct sim_world *world = arg;
    size_t seen = 0;

    for (size_t i = 0; i < world->node_count; i++)
        sim_host_register(world, i);
    for (int64_t tick = 0; !world->is_ended; tick++) {
        if (world->api->history_count != seen) {
            seen = world->api->history_count;
            sim_for_each_pod(world, collect_garbage);
            sim_for_each_pod(world, schedule);
            sim_guests_check(world);
        }
        sim_guests_tick(world);
        sim_pools_collect_garbage(world);
        sim_packs_tick(world);
        sim_late_writes_tick(world);
        sim_late_requests_tick(world);
        sim_named_check(world);
        sim_domains_tick(world);
        sim_reboots_tick(world);
        sim_mounts_observe(world);
        sim_tenants_tick(world);
        if (tick % (NODE_MONITOR_MS / TICK_MS) == 0)
            sim_nodes_judge(world);
        if (tick % (GROW_MS / TICK_MS) == 0 && !world->guests_idle)
            sim_ledger_grow(world);
        if (tick % (BOOKMARK_MS / TICK_MS) == 0)
            fake_kube_bookmark(world->api, NULL);
        fake_kube_forget_requests(world->api);
        if (cc_sleep_ms(TICK_MS, NULL) != 0)
            return;
    }
}
