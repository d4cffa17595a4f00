/* Beside the conditions of a kubelet, a virtual Node has these, with the reasons for True, False and Unknown:
 * - `VMHostReady` and `VMShutdownProtected`: those of meta/host_fitness.h and meta/host_protection.h.
 * - `VMDiskPressure`: `BelowReserve`; `AboveReserve`.
 * - `VMGuestsUncopied`: `RuntimeStopsGuests` or `MacOSGuests`; `NoneSkipped` or `DisabledBySetting`.
 * - `VMHibernateAvailable`: `CocoonHasHibernate`; `CocoonLacksHibernate` or `DisabledBySetting`;
 *   `CocoonCheckFailed`.
 * - `CLIFeaturesAvailable`: `CocoonHasFeatures`; `CocoonLacksFeatures`, `RuntimeIsQEMU` or `NoCPUController`;
 *   `CocoonCheckFailed`.
 * - `GuestFirewallReady`: `Audit` or `Enforce`; `Off`, or what is missing. While it is True, the Node has the label
 *   `cocoonstack.io/guest-firewall=true`.
 *
 * `Ready`, `VMHibernateAvailable` and `CLIFeaturesAvailable` are False with `CocoonTooOld` while cocoon lacks a
 * required verb or flag. If that is so at the agent's start, it registers the Node first, and postpones its first
 * reconcile. `Ready` is then False with `KubeletNotReady` until that reconcile has ended.
 *
 * `lastTransitionTime` is that of the last real change. */
#include "node/node_object.h"

#include <string.h>

#include "api/node.h"
#include "base/json.h"
#include "base/quantity.h"
#include "base/text.h"
#include "meta/credentials.h"
#include "meta/disk_pressure.h"
#include "meta/local_capture.h"
#include "meta/guest_network.h"
#include "meta/host_fitness.h"
#include "meta/keys.h"
#include "meta/memory_pressure.h"
#include "meta/mounts.h"
#include "meta/platform.h"
#include "meta/reboot.h"
#include "meta/runtime.h"

#define KEY_TYPE "type"
#define KEY_ROLE "kubernetes.io/role"
#define KEY_NO_LOAD_BALANCERS "node.kubernetes.io/exclude-from-external-load-balancers"
#define TYPE_VIRTUAL_KUBELET "virtual-kubelet"
#define ROLE_AGENT "agent"
#define HUGEPAGES_PREFIX "hugepages-"

#define CONDITIONS_MAX 12

struct condition {
    const char *type, *status, *reason, *message;
};
struct conditions {
    struct condition items[CONDITIONS_MAX];
    size_t count;
};

static const struct condition starting = {"Ready", "False", "KubeletNotReady", "vk-cocoon is starting"};
static const struct condition awaiting_taint = {"Ready", "False", "KubeletNotReady",
                                                "the host cannot run guests, and the Node is not tainted yet"};
static const struct condition disk_pressure = {
    CC_NODE_CONDITION_DISK_PRESSURE, "True", "BelowReserve",
    "the disk of the VMs is nearly full; free some space, or delete guests or snapshots"};
static const struct condition no_disk_pressure = {CC_NODE_CONDITION_DISK_PRESSURE, "False", "AboveReserve",
                                                  "the disk of the VMs has free space"};
static const struct condition memory_pressure = {
    CC_NODE_CONDITION_MEMORY_PRESSURE, "True", "KubeletHasInsufficientMemory",
    "the guests have overfilled the host, and its memory is or has just been below the reserve"};
static const struct condition uncopied_conditions[] = {
    [CC_UNCOPIED_COPIES_OFF] = {CC_NODE_CONDITION_UNCOPIED, "False", "DisabledBySetting",
                                "periodic copies are off, or there is no registry"},
    [CC_UNCOPIED_NONE] = {CC_NODE_CONDITION_UNCOPIED, "False", "NoneSkipped",
                          "no guest lacks periodic copies because of its runtime"},
    [CC_UNCOPIED_MACOS] = {CC_NODE_CONDITION_UNCOPIED, "True", CC_UNCOPIED_REASON_MACOS,
                           "its macOS guests get no periodic copies, so they would lose all files with the host"},
    [CC_UNCOPIED_RUNTIME] = {CC_NODE_CONDITION_UNCOPIED, "True", CC_UNCOPIED_REASON_RUNTIME,
                             "its runtime makes no periodic copies, so its guests without checkpoints would lose "
                             "their work with the host"},
};
static const struct condition usual_conditions[] = {
    {"DiskPressure", "False", "KubeletHasNoDiskPressure", "vk-cocoon has no disk pressure"},
    /* Event MemoryPressure (Warning, Pod): The guest is paused because its host is short of memory. */
    {"MemoryPressure", "False", "KubeletHasSufficientMemory", "vk-cocoon has sufficient memory"},
    {"PIDPressure", "False", "KubeletHasSufficientPID", "vk-cocoon has sufficient PID available"},
    {"NetworkUnavailable", "False", "RouteCreated", "NodeController create implicit route"},
};

/* --- wanted parts ------------------------------------------------------------------------------------------------- */

static const char *platform_of(const struct vk_node_identity *identity) {
    return identity->platform ? identity->platform(identity->platform_ctx) : NULL;
}

static json_t *build_labels(const struct vk_node_identity *identity) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *labels = json_object();
    cc_json_set_text(labels, KEY_TYPE, TYPE_VIRTUAL_KUBELET);
    cc_json_set_text(labels, KEY_ROLE, ROLE_AGENT);
    /* No label can hold a longer name, and pods are pinned to such a Node by its metadata.name. */
    if (cc_name_is_label_value(identity->name))
        cc_json_set_text(labels, CC_KEY_HOSTNAME, identity->name);
    cc_json_set_text(labels, CC_KEY_POOL, identity->pool);
    cc_json_set_text_nonempty(labels, CC_KEY_SNAPSHOT_CPU_CLASS, identity->cpu_class);
    cc_json_set_text(labels, CC_KEY_LOCAL_CAPTURES, cc_local_capture_label(identity->version, &arena));
    cc_json_set_text(labels, CC_KEY_NODE_ROLE, "");
    cc_json_set_text(labels, KEY_NO_LOAD_BALANCERS, "true");
    if (identity->firewall && (cc_text_equal(identity->firewall->status, "True") ||
                               cc_text_equal(identity->firewall->reason, CC_GUEST_NETWORK_NO_NAME_CHECK)))
        cc_json_set_text(labels, CC_KEY_GUEST_FIREWALL, "true");
    if (identity->adds_credentials && *identity->adds_credentials && cc_json_member(labels, CC_KEY_GUEST_FIREWALL))
        cc_json_set_text(labels, CC_KEY_EGRESS_CREDENTIALS, "true");
    if (identity->encryption != CC_ENCRYPTION_OFF)
        cc_json_set_text(labels, CC_KEY_SNAPSHOT_ENCRYPTION, "true");
    cc_platform_add_labels(platform_of(identity), labels);
    if (cc_json_member(labels, CC_RUNTIME_LABEL))
        cc_json_set_text(labels, CC_TRAIT_LABEL_PREFIX CC_TRAIT_SPLIT_IMAGES, "true");
    if (cc_json_member(labels, CC_KEY_MOUNTS_IMAGES))
        cc_json_set_text(labels, CC_KEY_PREPARES_MOUNTS, "true");
    return labels;
}

/* Adds the annotation, as null for an empty value, unless `have` agrees. */
static void add_annotation(json_t *patch, const json_t *have, const char *key, const char *value) {
    const char *wanted = cc_text_is_empty(value) ? NULL : value;
    if (!cc_text_equal(cc_json_text(have, key), wanted))
        cc_json_set_text(patch, key, wanted);
}

/* NULL when `have` agrees. */
static json_t *difference_of_annotations(const struct vk_node_identity *identity, const json_t *have) {
    json_t *patch = json_object();
    add_annotation(patch, have, CC_KEY_HOST_NODE, identity->host_node);
    add_annotation(patch, have, CC_KEY_PEER_KEY, identity->peer_key);
    add_annotation(patch, have, CC_KEY_ENCRYPTING_AGENT,
                   identity->encryption == CC_ENCRYPTION_ENCRYPT ? identity->version : NULL);
    if (json_object_size(patch))
        return patch;
    json_decref(patch);
    return NULL;
}

static void set_if_any(json_t *object, const char *key, json_t *take_value) {
    if (take_value)
        cc_json_set_new(object, key, take_value);
}

static json_t *find_by_type(const json_t *array, const char *type) {
    size_t index;
    json_t *item;
    json_array_foreach (array, index, item)
        if (cc_text_equal(cc_json_text(item, "type"), type))
            return item;
    return NULL;
}

static bool has_taint(const json_t *node, const char *key) {
    size_t index;
    json_t *taint;
    json_array_foreach (cc_json_path(node, "spec", "taints", NULL), index, taint)
        if (cc_text_equal(cc_json_text(taint, "key"), key))
            return true;
    return false;
}

/* The scheduler would bind pending pods to a new, Ready Node before the operator has tainted it. The wait is limited,
 * because the Go operator sets no such taint. Only this host writes KubeletNotReady, so both times are from its clock.
 */
static bool awaits_taint(const struct vk_node_identity *identity, const json_t *node, struct cc_wall now) {
    if (!identity->host || !cc_text_equal(identity->host->status, "False") || has_taint(node, CC_KEY_HOST_NOT_READY))
        return false;
    if (!node)
        return true;
    const json_t *ready = find_by_type(cc_json_path(node, "status", "conditions", NULL), "Ready");
    struct cc_wall since;
    return cc_text_equal(cc_json_text(ready, "reason"), awaiting_taint.reason) &&
           cc_rfc3339_parse(cc_text_or(cc_json_text(ready, "lastTransitionTime"), ""), &since) && since.ns <= now.ns &&
           since.ns > now.ns - VK_NODE_TAINT_WAIT_MS * CC_NS_PER_MS;
}

static struct condition ready_condition(const struct vk_node_identity *identity, const json_t *node,
                                        struct cc_wall now) {
    const struct vk_node_runtime *runtime = identity->runtime;
    if (runtime && *runtime->problem)
        return (struct condition){"Ready", "False", "CocoonTooOld", runtime->problem};
    if (runtime && runtime->is_starting)
        return starting;
    if (awaits_taint(identity, node, now))
        return awaiting_taint;
    return (struct condition){"Ready", "True", "KubeletReady", "vk-cocoon is ready"};
}

/* node: the server's, NULL when there is none yet. */
static struct conditions wanted_conditions(const struct vk_node_identity *identity, const json_t *node,
                                           struct cc_wall now) {
    const struct vk_node_runtime *runtime = identity->runtime;
    const struct vk_node_condition *firewall = identity->firewall;
    struct conditions wanted = {.items = {ready_condition(identity, node, now)}, .count = 1};
    for (size_t i = 0; i < CC_ARRAY_LENGTH(usual_conditions); i++) {
        bool is_short = identity->has_memory_pressure && cc_text_equal(usual_conditions[i].type, memory_pressure.type);
        wanted.items[wanted.count++] = is_short ? memory_pressure : usual_conditions[i];
    }
    if (runtime && runtime->hibernate.status)
        wanted.items[wanted.count++] = (struct condition){"VMHibernateAvailable", runtime->hibernate.status,
                                                          runtime->hibernate.reason, runtime->hibernate.message};
    if (runtime && runtime->features.status)
        wanted.items[wanted.count++] = (struct condition){"CLIFeaturesAvailable", runtime->features.status,
                                                          runtime->features.reason, runtime->features.message};
    if (firewall && firewall->status)
        wanted.items[wanted.count++] =
            (struct condition){CC_NODE_CONDITION_GUEST_FIREWALL, firewall->status, firewall->reason, firewall->message};
    if (identity->host && identity->host->status)
        wanted.items[wanted.count++] = (struct condition){CC_NODE_CONDITION_HOST_READY, identity->host->status,
                                                          identity->host->reason, identity->host->message};
    if (identity->shutdown && identity->shutdown->status)
        wanted.items[wanted.count++] =
            (struct condition){CC_NODE_CONDITION_SHUTDOWN_PROTECTED, identity->shutdown->status,
                               identity->shutdown->reason, identity->shutdown->message};
    if (identity->has_disk_pressure)
        wanted.items[wanted.count++] = *identity->has_disk_pressure ? disk_pressure : no_disk_pressure;
    if (identity->uncopied)
        wanted.items[wanted.count++] = uncopied_conditions[identity->uncopied(identity->uncopied_ctx)];
    return wanted;
}

static bool condition_agrees(const json_t *have, const struct condition *wanted) {
    return have && cc_text_equal(cc_json_text(have, "status"), wanted->status) &&
           cc_text_equal(cc_json_text(have, "reason"), wanted->reason) &&
           cc_text_equal(cc_json_text(have, "message"), wanted->message);
}

static json_t *build_conditions(const struct vk_node_identity *identity, const json_t *node, struct cc_wall now) {
    const struct conditions all = wanted_conditions(identity, node, now);
    const json_t *have = cc_json_path(node, "status", "conditions", NULL);
    char buffer[CC_RFC3339_BYTES];
    const char *text = cc_rfc3339_seconds(now, buffer);
    json_t *array = json_array();
    for (const struct condition *wanted = all.items; wanted < all.items + all.count; wanted++) {
        const json_t *old = find_by_type(have, wanted->type);
        const char *since = cc_json_text(old, "lastTransitionTime");
        bool is_same = old && since && cc_text_equal(cc_json_text(old, "status"), wanted->status);
        json_t *condition = json_object();
        cc_json_set_text(condition, "type", wanted->type);
        cc_json_set_text(condition, "status", wanted->status);
        cc_json_set_text(condition, "reason", wanted->reason);
        cc_json_set_text(condition, "message", wanted->message);
        cc_json_set_text(condition, "lastHeartbeatTime", text);
        cc_json_set_text(condition, "lastTransitionTime", is_same ? since : text);
        cc_json_append_new(array, condition);
    }
    return array;
}

static json_t *build_address(const char *type, const char *address) {
    json_t *object = json_object();
    cc_json_set_text(object, "type", type);
    cc_json_set_text(object, "address", address);
    return object;
}

static json_t *build_addresses(const struct vk_node_identity *identity) {
    json_t *array = json_array();
    cc_json_append_new(array, build_address("InternalIP", identity->ip));
    cc_json_append_new(array, build_address("Hostname", identity->name));
    return array;
}

static json_t *build_endpoints(const struct vk_node_identity *identity) {
    json_t *endpoint = json_object();
    cc_json_set_int(endpoint, "Port", identity->kubelet_port);
    json_t *endpoints = json_object();
    cc_json_set_new(endpoints, "kubeletEndpoint", endpoint);
    return endpoints;
}

static const char *resource_text(const struct vk_resource *item, bool allocatable) {
    return allocatable ? item->allocatable : item->capacity;
}

static json_t *build_resources(const struct vk_capacity *capacity, bool allocatable) {
    json_t *object = json_object();
    for (size_t i = 0; i < capacity->count; i++)
        cc_json_set_text(object, capacity->items[i].name, resource_text(&capacity->items[i], allocatable));
    return object;
}

static json_t *build_node_info(const struct vk_node_identity *identity) {
    json_t *info = json_object();
    cc_json_set_text(info, "kubeletVersion", identity->version);
    if (identity->runtime)
        cc_json_set_text_nonempty(info, "containerRuntimeVersion", identity->runtime->version);
    return info;
}

json_t *vk_node_build(const struct vk_node_identity *identity, const struct vk_capacity *capacity, struct cc_wall now) {
    json_t *metadata = json_object();
    cc_json_set_text(metadata, "name", identity->name);
    cc_json_set_new(metadata, "labels", build_labels(identity));
    set_if_any(metadata, "annotations", difference_of_annotations(identity, NULL));

    json_t *taint = json_object();
    cc_json_set_text(taint, "key", CC_KEY_PROVIDER_TAINT);
    cc_json_set_text(taint, "value", "cocoon");
    cc_json_set_text(taint, "effect", "NoSchedule");
    json_t *taints = json_array();
    cc_json_append_new(taints, taint);
    json_t *spec = json_object();
    cc_json_set_new(spec, "taints", taints);
    cc_json_set_text_nonempty(spec, "providerID", identity->provider_id);

    json_t *status = json_object();
    cc_json_set_text(status, "phase", "Pending");
    cc_json_set_new(status, "nodeInfo", build_node_info(identity));
    cc_json_set_new(status, "addresses", build_addresses(identity));
    cc_json_set_new(status, "daemonEndpoints", build_endpoints(identity));
    cc_json_set_new(status, "capacity", build_resources(capacity, false));
    cc_json_set_new(status, "allocatable", build_resources(capacity, true));
    cc_json_set_new(status, "conditions", build_conditions(identity, NULL, now));

    json_t *node = json_object();
    cc_json_set_text(node, "apiVersion", "v1");
    cc_json_set_text(node, "kind", "Node");
    cc_json_set_new(node, "metadata", metadata);
    cc_json_set_new(node, "spec", spec);
    cc_json_set_new(node, "status", status);
    return node;
}

bool vk_node_is_virtual_kubelet(const json_t *node) {
    return cc_text_equal(cc_json_text(cc_json_path(node, "metadata", "labels", NULL), KEY_TYPE), TYPE_VIRTUAL_KUBELET);
}

/* --- differences to the server's object --------------------------------------------------------------------------- */

/* Our labels that are wrong, with null for a class that is unset; NULL when all are right. */
static json_t *difference_of_labels(const struct vk_node_identity *identity, const json_t *node) {
    const json_t *have = cc_json_path(node, "metadata", "labels", NULL);
    json_t *wanted cc_cleanup(cc_json_decref_p) = build_labels(identity);
    json_t *patch = json_object();
    const char *key;
    json_t *value;
    json_object_foreach (wanted, key, value)
        if (!cc_text_equal(json_string_value(value), cc_json_text(have, key)) || !cc_json_text(have, key))
            cc_json_set_text(patch, key, json_string_value(value));
    json_object_foreach ((json_t *)have, key, value)
        if (cc_text_starts_with(key, CC_TRAIT_LABEL_PREFIX) && !json_object_get(wanted, key) && platform_of(identity))
            cc_json_set_text(patch, key, NULL);
    if (!*identity->cpu_class && cc_json_member(have, CC_KEY_SNAPSHOT_CPU_CLASS))
        cc_json_set_text(patch, CC_KEY_SNAPSHOT_CPU_CLASS, NULL);
    if (!cc_json_member(wanted, CC_KEY_GUEST_FIREWALL) && cc_json_member(have, CC_KEY_GUEST_FIREWALL))
        cc_json_set_text(patch, CC_KEY_GUEST_FIREWALL, NULL);
    if (!cc_json_member(wanted, CC_KEY_EGRESS_CREDENTIALS) && cc_json_member(have, CC_KEY_EGRESS_CREDENTIALS))
        cc_json_set_text(patch, CC_KEY_EGRESS_CREDENTIALS, NULL);
    if (identity->encryption == CC_ENCRYPTION_OFF && cc_json_member(have, CC_KEY_SNAPSHOT_ENCRYPTION))
        cc_json_set_text(patch, CC_KEY_SNAPSHOT_ENCRYPTION, NULL);
    if (json_object_size(patch))
        return patch;
    json_decref(patch);
    return NULL;
}

/* By value: the server writes quantities in its own form. */
static bool quantities_agree(const char *a, const char *b) {
    struct cc_quantity left, right;
    return a && b && !cc_quantity_parse(a, &left, NULL) && !cc_quantity_parse(b, &right, NULL) &&
           cc_quantity_compare(&left, &right) == 0;
}

/* Extended resources of others stay; huge pages of a size that this host no longer has are ours to remove. */
static json_t *difference_of_resources(const struct vk_capacity *capacity, bool allocatable, const json_t *have) {
    json_t *patch = json_object();
    for (size_t i = 0; i < capacity->count; i++) {
        const char *name = capacity->items[i].name;
        const char *wanted = resource_text(&capacity->items[i], allocatable);
        if (!quantities_agree(wanted, cc_json_text(have, name)))
            cc_json_set_text(patch, name, wanted);
    }
    json_t *wanted cc_cleanup(cc_json_decref_p) = build_resources(capacity, allocatable);
    const char *key;
    json_t *value;
    json_object_foreach ((json_t *)have, key, value)
        if (cc_text_starts_with(key, HUGEPAGES_PREFIX) && !json_object_get(wanted, key))
            cc_json_set_text(patch, key, NULL);
    if (json_object_size(patch))
        return patch;
    json_decref(patch);
    return NULL;
}

static bool addresses_agree(const struct vk_node_identity *identity, const json_t *have) {
    return cc_text_equal(cc_json_text(find_by_type(have, "InternalIP"), "address"), identity->ip) &&
           cc_text_equal(cc_json_text(find_by_type(have, "Hostname"), "address"), identity->name);
}

static bool conditions_agree(const struct vk_node_identity *identity, const json_t *node, struct cc_wall now) {
    const struct conditions wanted = wanted_conditions(identity, node, now);
    const json_t *have = cc_json_path(node, "status", "conditions", NULL);
    for (size_t i = 0; i < wanted.count; i++)
        if (!condition_agrees(find_by_type(have, wanted.items[i].type), &wanted.items[i]))
            return false;
    return true;
}

static bool node_info_agrees(const struct vk_node_identity *identity, const json_t *have) {
    const char *runtime = identity->runtime ? identity->runtime->version : "";
    return cc_text_equal(cc_json_text(have, "kubeletVersion"), identity->version) &&
           (!*runtime || cc_text_equal(cc_json_text(have, "containerRuntimeVersion"), runtime));
}

/* The uid makes the server refuse the write when the Node was replaced since it was read: a stranger's Node is never
 * touched. */
static json_t *new_patch(const json_t *node, json_t *take_labels) {
    json_t *metadata = json_object();
    cc_json_set_text_nonempty(metadata, "uid", cc_json_text(cc_json_member(node, "metadata"), "uid"));
    set_if_any(metadata, "labels", take_labels);
    json_t *patch = json_object();
    cc_json_set_new(patch, "metadata", metadata);
    return patch;
}

json_t *vk_node_status_patch(const struct vk_node_identity *identity, const struct vk_capacity *capacity,
                             const json_t *node, bool heartbeat, struct cc_wall now) {
    const json_t *have = cc_json_member(node, "status");
    json_t *status = json_object();
    if (!addresses_agree(identity, cc_json_member(have, "addresses")))
        cc_json_set_new(status, "addresses", build_addresses(identity));
    if (cc_json_int(cc_json_path(have, "daemonEndpoints", "kubeletEndpoint", NULL), "Port", 0) !=
        identity->kubelet_port)
        cc_json_set_new(status, "daemonEndpoints", build_endpoints(identity));
    if (!node_info_agrees(identity, cc_json_member(have, "nodeInfo")))
        cc_json_set_new(status, "nodeInfo", build_node_info(identity));
    set_if_any(status, "capacity", difference_of_resources(capacity, false, cc_json_member(have, "capacity")));
    set_if_any(status, "allocatable", difference_of_resources(capacity, true, cc_json_member(have, "allocatable")));

    json_t *labels = difference_of_labels(identity, node);
    /* In one write with nodeInfo, because readers compare the versions. */
    json_t *annotations = difference_of_annotations(identity, cc_json_path(node, "metadata", "annotations", NULL));
    if (!heartbeat && !labels && !annotations && !json_object_size(status) && conditions_agree(identity, node, now)) {
        json_decref(status);
        return NULL;
    }
    cc_json_set_new(status, "conditions", build_conditions(identity, node, now));

    json_t *patch = new_patch(node, labels);
    set_if_any(json_object_get(patch, "metadata"), "annotations", annotations);
    cc_json_set_new(patch, "status", status);
    return patch;
}

json_t *vk_node_label_patch(const struct vk_node_identity *identity, const json_t *node) {
    json_t *labels cc_cleanup(cc_json_decref_p) = difference_of_labels(identity, node);
    /* After an upgrade the status patch writes this label, together with the version. The operator takes a Node on
     * which the two disagree for an unsupported one (meta/node_support.h). */
    if (!cc_text_equal(cc_json_text(cc_json_path(node, "status", "nodeInfo", NULL), "kubeletVersion"),
                       identity->version))
        json_object_del(labels, CC_KEY_LOCAL_CAPTURES);
    return json_object_size(labels) > 0 ? new_patch(node, cc_take(labels)) : NULL;
}
