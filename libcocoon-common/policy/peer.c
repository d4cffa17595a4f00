#include "policy/peer.h"

#include "base/alloc.h"
#include "base/text.h"
#include "meta/keys.h"
#include "meta/pod_factory.h"
#include "policy/fields.h"

static const struct cc_kube_unread unread_of_container[] = {{"args", NULL},
                                                            {"command", NULL},
                                                            {"env", NULL},
                                                            {"livenessProbe", NULL},
                                                            {"readinessProbe", NULL},
                                                            {"resources", NULL},
                                                            {"securityContext", NULL},
                                                            {"volumeMounts", NULL},
                                                            {0}};
static const struct cc_kube_unread unread_of_spec[] = {{"affinity", NULL},
                                                       {"containers", unread_of_container},
                                                       {"initContainers", unread_of_container},
                                                       {"tolerations", NULL},
                                                       {"volumes", NULL},
                                                       {0}};
static const struct cc_kube_unread unread_of_status[] = {
    {"conditions", NULL}, {"containerStatuses", NULL}, {"initContainerStatuses", NULL}, {0}};
const struct cc_kube_unread cc_peer_unread_of_pods[] = {{"spec", unread_of_spec}, {"status", unread_of_status}, {0}};

/* Of the exact size, because a node may keep every pod of the cluster. */
static void reserve_labels(struct cc_peer *peer, size_t count) {
    peer->base.meta.labels =
        (struct cc_strmap){.items = CC_ARENA_ARRAY(&peer->base.arena, struct cc_pair, count), .capacity = count};
    peer->labels = &peer->base.meta.labels;
}

static void decode_labels(struct cc_peer *peer, const json_t *json, size_t bytes_max) {
    json_t *labels = cc_json_path(json, "metadata", "labels", NULL), *value;
    const char *key;
    size_t bytes = 0;

    json_object_foreach (labels, key, value) {
        bytes += strlen(key) + json_string_length(value);
    }
    if (bytes > bytes_max || cc_json_member(json, CC_OBJECT_UNREADABLE))
        return;
    reserve_labels(peer, json_object_size(labels));
    json_object_foreach (labels, key, value) {
        cc_strmap_set(&peer->base.meta.labels, &peer->base.arena, key, cc_text_or(json_string_value(value), ""));
    }
}

static struct cc_peer *new_peer(const json_t *json) {
    struct cc_peer *peer = CC_NEW(struct cc_peer);
    cc_fields_identify(json, &peer->base);
    return peer;
}

static int decode_namespace(const json_t *json, struct cc_object **ret, struct cc_err *err CC_UNUSED) {
    struct cc_peer *peer = new_peer(json);
    decode_labels(peer, json, CC_PEER_LABEL_BYTES_MAX);
    *ret = &peer->base;
    return 0;
}

static uint32_t address_of(const json_t *pod) {
    const json_t *status = cc_json_member(pod, "status"), *all = cc_json_member(status, "podIPs");
    const char *phase = cc_json_text(status, "phase");
    uint32_t address = cc_address_parse(cc_json_text(status, "podIP"));

    if (cc_json_bool(cc_json_member(pod, "spec"), "hostNetwork") || cc_text_equal(phase, "Succeeded") ||
        cc_text_equal(phase, "Failed"))
        return 0;
    for (size_t i = 0; address == 0 && i < json_array_size(all); i++)
        address = cc_address_parse(cc_json_text(json_array_get(all, i), "ip"));
    return address;
}

static int decode_pod(const json_t *json, struct cc_object **ret, struct cc_err *err CC_UNUSED) {
    const json_t *annotations = cc_json_path(json, "metadata", "annotations", NULL);
    /* A node takes the VM's id off the pod before it releases the address. */
    bool has_vm = !cc_text_is_empty(cc_json_text(annotations, CC_KEY_VM_ID));
    struct cc_peer *peer = new_peer(json);

    peer->is_guest = has_vm || cc_json_member(annotations, CC_KEY_VM_NAME);
    if (!peer->is_guest || (has_vm && cc_text_equal(cc_json_text(annotations, CC_KEY_MANAGED), "true")))
        peer->address = address_of(json);
    if (peer->address != 0) {
        decode_labels(peer, json, CC_PEER_LABEL_BYTES_MAX);
        peer->ports = cc_pod_ports_decode(json, &peer->base.arena);
    }
    *ret = &peer->base;
    return 0;
}

static void copy_set(struct cc_peer *peer, const struct cc_cocoonset *set, size_t label_bytes_max) {
    json_t *pod cc_cleanup(cc_json_decref_p) = NULL;

    peer->service_port_count = set->service.port_count;
    peer->service_ports = CC_ARENA_ARRAY(&peer->base.arena, struct cc_peer_service_port, set->service.port_count);
    for (size_t i = 0; i < set->service.port_count; i++) {
        const struct cc_service_port *port = &set->service.ports[i];
        peer->service_ports[i] =
            (struct cc_peer_service_port){(uint16_t)port->target_port, (uint16_t)port->holding_port};
    }
    if (cc_build_agent_pod(set, 0, NULL, &pod, NULL) != 0)
        return;
    decode_labels(peer, pod, label_bytes_max);
    peer->ports = cc_pod_ports_decode(pod, &peer->base.arena);
}

static int decode_set(const json_t *json, struct cc_object **ret, struct cc_err *err CC_UNUSED) {
    struct cc_peer *peer = new_peer(json);
    struct cc_object *set = NULL;
    struct cc_err invalid = {0}; /* the operator reports it */

    if (cc_json_path(json, "spec", "service", NULL) && cc_cocoonset_decode(json, &set, &invalid) == 0)
        copy_set(peer, cc_cocoonset_of(set), CC_PEER_LABEL_BYTES_MAX);
    cc_object_unref(set);
    *ret = &peer->base;
    return 0;
}

const struct cc_kube_resource cc_peer_pod_resource = {
    .api_version = "v1", .kind = "Pod", .plural = "pods", .namespaced = true, .decode = decode_pod};
const struct cc_kube_resource cc_peer_namespace_resource = {
    .api_version = "v1", .kind = "Namespace", .plural = "namespaces", .decode = decode_namespace};
const struct cc_kube_resource cc_peer_set_resource = {.api_version = "cocoonset.cocoonstack.io/v1",
                                                      .kind = "CocoonSet",
                                                      .plural = "cocoonsets",
                                                      .namespaced = true,
                                                      .decode = decode_set};

static struct cc_peer *new_guest(const char *namespace, const char *name, uint32_t address) {
    struct cc_peer *peer = new_peer(NULL);

    peer->base.meta.namespace = cc_arena_strdup(&peer->base.arena, namespace);
    peer->base.meta.name = cc_arena_strdup(&peer->base.arena, name);
    peer->address = address;
    peer->is_guest = true;
    return peer;
}

const struct cc_peer *cc_peer_from_guest(const struct cc_pod *pod, const char *name, uint32_t address) {
    struct cc_peer *peer = new_guest(pod->base.meta.namespace, name, address);
    struct cc_arena *arena = &peer->base.arena;

    cc_strmap_copy(&peer->base.meta.labels, arena, &pod->base.meta.labels);
    peer->labels = &peer->base.meta.labels;
    peer->ports = (struct cc_pod_ports){CC_ARENA_ARRAY(arena, struct cc_pod_port, pod->ports.count), pod->ports.count};
    for (size_t i = 0; i < pod->ports.count; i++) {
        peer->ports.items[i] = pod->ports.items[i];
        peer->ports.items[i].name = cc_arena_strdup(arena, pod->ports.items[i].name);
    }
    return peer;
}

const struct cc_peer *cc_peer_from_set(const struct cc_cocoonset *set, uint32_t address) {
    struct cc_peer *peer = new_guest(set->base.meta.namespace, set->base.meta.name, address);
    copy_set(peer, set, SIZE_MAX);
    return peer;
}

bool cc_peer_equal(const struct cc_peer *a, const struct cc_peer *b) {
    if (a->address != b->address || a->is_guest != b->is_guest || a->ports.count != b->ports.count ||
        a->service_port_count != b->service_port_count)
        return false;
    for (size_t i = 0; i < a->ports.count; i++) {
        const struct cc_pod_port *left = &a->ports.items[i], *right = &b->ports.items[i];
        if (left->port != right->port || !cc_text_equal(left->name, right->name) ||
            !cc_text_equal(left->protocol, right->protocol))
            return false;
    }
    for (size_t i = 0; i < a->service_port_count; i++)
        if (a->service_ports[i].target != b->service_ports[i].target ||
            a->service_ports[i].holding != b->service_ports[i].holding)
            return false;
    return a->labels && b->labels ? cc_strmap_equal(a->labels, b->labels) : a->labels == b->labels;
}

uint16_t cc_peer_port(const struct cc_peer *peer, const char *name, enum cc_ip_protocol protocol) {
    for (size_t i = 0; i < peer->ports.count; i++) {
        const struct cc_pod_port *port = &peer->ports.items[i];
        if (cc_text_equal(port->name, name) && cc_ip_protocol_parse(port->protocol) == protocol)
            return port->port;
    }
    return 0;
}
