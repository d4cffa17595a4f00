#include "service/objects.h"

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "kube/lean_meta.h"

#define KEY_SERVICE_NAME "kubernetes.io/service-name"
#define KEY_MANAGED_BY "endpointslice.kubernetes.io/managed-by"
#define MANAGER "cocoon-operator.cocoonstack.io"

/* A Service has them in its spec, a slice at the top. */
static const json_t *ports_of(const json_t *json) {
    const json_t *spec = cc_json_member(json, "spec");
    return cc_json_member(spec ? spec : json, "ports");
}

static void append_fields(json_t *into, const json_t *object, const char *const *keys) {
    for (; *keys; keys++) {
        json_t *value = cc_json_member(object, *keys);
        cc_json_append_new(into, value ? json_incref(value) : json_null());
    }
}

/* Leaves out what the API server and other controllers add. The caller frees the text. */
static char *content_of(const json_t *json) {
    const json_t *metadata = cc_json_member(json, "metadata"), *owners = cc_json_member(metadata, "ownerReferences");
    const json_t *ports = ports_of(json), *endpoints = cc_json_member(json, "endpoints");
    json_t *content cc_cleanup(cc_json_decref_p) = json_array();

    append_fields(content, cc_json_member(metadata, "labels"),
                  (const char *[]){OP_KEY_SERVICE_OF, KEY_SERVICE_NAME, KEY_MANAGED_BY, NULL});
    for (size_t i = 0; i < json_array_size(owners); i++)
        if (cc_json_bool(json_array_get(owners, i), "controller"))
            append_fields(content, json_array_get(owners, i), (const char *[]){"uid", NULL});
    append_fields(content, cc_json_member(json, "spec"), (const char *[]){"selector", NULL});
    for (size_t i = 0; i < json_array_size(ports); i++)
        append_fields(content, json_array_get(ports, i),
                      (const char *[]){"name", "protocol", "port", "targetPort", NULL});
    for (size_t i = 0; i < json_array_size(endpoints); i++)
        append_fields(content, json_array_get(endpoints, i),
                      (const char *[]){"addresses", "conditions", "targetRef", NULL});
    return cc_json_dump_sorted(content);
}

static int decode(const json_t *json, struct cc_object **ret, struct cc_err *err) {
    struct op_service_object *object = CC_NEW(struct op_service_object);
    object->base.references = 1;
    int rc = cc_lean_meta_decode(json, NULL, &object->base.arena, &object->base.meta, err);
    if (rc != 0) {
        cc_object_unref(&object->base);
        return rc;
    }
    char *content cc_cleanup(cc_free_p) = content_of(json);
    const json_t *ports = ports_of(json);
    object->content = cc_arena_strdup(&object->base.arena, content);
    for (size_t i = 0; i < json_array_size(ports) && i < CC_SERVICE_PORTS_MAX; i++)
        object->ports[object->port_count++] = (int32_t)cc_json_int(json_array_get(ports, i), "port", 0);
    *ret = &object->base;
    return 0;
}

const struct cc_kube_resource op_service_resource = {
    .api_version = "v1", .kind = "Service", .plural = "services", .namespaced = true, .decode = decode};
const struct cc_kube_resource op_slice_resource = {.api_version = "discovery.k8s.io/v1",
                                                   .kind = "EndpointSlice",
                                                   .plural = "endpointslices",
                                                   .namespaced = true,
                                                   .decode = decode};

const char *op_slice_name(const char *set_name, struct cc_arena *arena) {
    return cc_arena_printf(arena, "%s-cocoon", set_name);
}

static json_t *new_object(const struct cc_kube_resource *resource, const char *name, const struct cc_cocoonset *set) {
    const struct cc_object_meta *meta = &set->base.meta;
    json_t *owner = json_pack("{s:s,s:s,s:s,s:s,s:b}", "apiVersion", cc_cocoonset_resource.api_version, "kind",
                              cc_cocoonset_resource.kind, "name", meta->name, "uid", meta->uid, "controller", true);
    return json_pack("{s:s,s:s,s:{s:s,s:s,s:{s:s},s:[o]}}", "apiVersion", resource->api_version, "kind", resource->kind,
                     "metadata", "name", name, "namespace", meta->namespace, "labels", OP_KEY_SERVICE_OF, meta->name,
                     "ownerReferences", owner);
}

static json_t *new_port(const char *name, int32_t number) {
    return json_pack("{s:s,s:s,s:i}", "name", name, "protocol", "TCP", "port", (int)number);
}

json_t *op_service_build(const struct cc_cocoonset *set) {
    json_t *service = new_object(&op_service_resource, set->base.meta.name, set), *ports = json_array();
    for (size_t i = 0; i < set->service.port_count; i++) {
        json_t *port = new_port(set->service.ports[i].name, set->service.ports[i].port);
        cc_json_set_int(port, "targetPort", set->service.ports[i].target_port);
        cc_json_append_new(ports, port);
    }
    /* Guests have IPv4 addresses, also in a cluster that prefers IPv6. */
    cc_json_set_new(service, "spec", json_pack("{s:n,s:[s],s:o}", "selector", "ipFamilies", "IPv4", "ports", ports));
    return service;
}

/* Load balancer controllers skip an endpoint that names no pod. */
static void add_endpoint(json_t *endpoints, const struct cc_pod *pod) {
    const struct cc_object_meta *meta = &pod->base.meta;
    json_t *target = json_pack("{s:s,s:s,s:s,s:s}", "kind", "Pod", "namespace", meta->namespace, "name", meta->name,
                               "uid", meta->uid);
    cc_json_append_new(endpoints, json_pack("{s:[s],s:{s:b},s:o}", "addresses", pod->pod_ip, "conditions", "ready",
                                            true, "targetRef", target));
}

json_t *op_slice_build(const struct cc_cocoonset *set, const struct op_endpoints *endpoints) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *slice = new_object(&op_slice_resource, op_slice_name(set->base.meta.name, &arena), set);
    json_t *labels = cc_json_path(slice, "metadata", "labels", NULL), *ports = json_array(), *list = json_array();
    bool holds = endpoints->route == OP_ROUTE_HOLD && endpoints->activators->count > 0;

    for (size_t i = 0; i < set->service.port_count; i++) {
        int32_t number = holds ? endpoints->holding_ports[i] : set->service.ports[i].target_port;
        if (number != 0)
            cc_json_append_new(ports, new_port(set->service.ports[i].name, number));
    }
    if (endpoints->route == OP_ROUTE_GUEST)
        add_endpoint(list, endpoints->main);
    /* A slice without ports would stand for all ports. */
    for (size_t i = 0; holds && json_array_size(ports) > 0 && i < endpoints->activators->count; i++)
        add_endpoint(list, cc_pod_of(endpoints->activators->items[i]));
    cc_json_set_text(labels, KEY_SERVICE_NAME, set->base.meta.name);
    cc_json_set_text(labels, KEY_MANAGED_BY, MANAGER);
    cc_json_set_text(slice, "addressType", "IPv4");
    cc_json_set_new(slice, "ports", ports);
    cc_json_set_new(slice, "endpoints", list);
    return slice;
}

bool op_service_object_is_ours(const struct cc_object *object, const char *set_name) {
    const struct cc_owner_reference *owner = cc_object_controller(&object->meta);
    if (!owner)
        return cc_text_equal(cc_strmap_get(&object->meta.labels, OP_KEY_SERVICE_OF), set_name);
    return cc_text_equal(owner->api_version, cc_cocoonset_resource.api_version) &&
           cc_text_equal(owner->kind, cc_cocoonset_resource.kind) && cc_text_equal(owner->name, set_name);
}

bool op_service_object_matches(const struct cc_object *object, const json_t *wanted) {
    char *content cc_cleanup(cc_free_p) = content_of(wanted);
    return cc_text_equal(op_service_object_of(object)->content, content);
}
