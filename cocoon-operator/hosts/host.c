#include "hosts/host.h"

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/deferred_check.h"
#include "meta/host_loss.h"
#include "meta/keys.h"
#include "meta/only_copy.h"

void op_host_done(struct op_host *host) {
    cc_object_unref((const struct cc_object *)host->node);
    cc_object_list_done(&host->virtual_nodes);
    cc_object_list_done(&host->guests);
    cc_pod_unref(host->guard);
    cc_pod_unref(host->sensor);
    cc_arena_done(&host->arena);
}

bool op_host_owns(const struct op_host *host, const struct cc_node *virtual_node) {
    return cc_text_equal(cc_node_host(virtual_node), host->name);
}

bool op_host_has_virtual_node(const struct op_host *host) {
    for (size_t i = 0; i < host->virtual_nodes.count; i++)
        if (op_host_owns(host, cc_node_of(host->virtual_nodes.items[i])))
            return true;
    return false;
}

bool op_host_announces(const struct op_host *host, const char *key) {
    for (size_t i = 0; i < host->virtual_nodes.count; i++) {
        const struct cc_object *node = host->virtual_nodes.items[i];
        if (op_host_owns(host, cc_node_of(node)) && cc_strmap_has(&node->meta.annotations, key))
            return true;
    }
    return false;
}

bool op_host_is_in_use(const struct op_host *host) {
    /* A lost host that has returned counts as in use, because only its agent can tell what its disk holds, and the
     * agent may not have started yet. */
    bool has_returned = cc_node_is_ready(host->node) && op_host_announces(host, CC_KEY_HOST_LOST);

    return host->guests.count > 0 || op_host_announces(host, CC_KEY_PENDING_CHECKS) ||
           op_host_announces(host, CC_KEY_ONLY_COPY) || has_returned;
}

bool op_node_is_cordoned(const struct cc_node *node) {
    return node->unschedulable || node->is_disrupted || cc_object_is_deleting(&node->base.meta);
}

bool op_node_is_up(const struct cc_node *node) {
    const struct cc_condition *ready = cc_condition_find(node->conditions, node->condition_count, "Ready");
    return ready && cc_text_equal(ready->status, "True") && !node->is_out_of_service;
}

bool op_pod_is_guest(const struct cc_pod *pod) {
    return cc_strmap_has(&pod->base.meta.annotations, CC_KEY_VM_NAME) && !cc_text_is_empty(pod->node_name) &&
           (cc_object_is_deleting(&pod->base.meta) ||
            (!cc_text_equal(pod->phase, "Failed") && !cc_text_equal(pod->phase, "Succeeded")));
}

void op_host_requeue(struct op_host *host, int64_t delay_ms) {
    if (host->requeue_after_ms == 0 || delay_ms < host->requeue_after_ms)
        host->requeue_after_ms = delay_ms;
}

void op_host_warn(const struct op_host *host, const char *reason, const char *message) {
    struct cc_event_object object = {
        .resource = &cc_node_resource, .name = host->name, .uid = host->node->base.meta.uid};
    cc_event_record(host->options->events, &object, CC_EVENT_WARNING, reason, "%s", message);
}

static int replace(const struct cc_node **node, const json_t *json, struct cc_err *err) {
    struct cc_object *object = NULL;
    int rc = cc_node_decode(json, &object, err);
    if (rc != 0)
        return rc;
    cc_object_unref((const struct cc_object *)*node);
    *node = cc_node_of(object);
    return 0;
}

int op_host_read(struct op_host *host, struct cc_err *err) {
    struct cc_kube_ref ref = {.resource = &cc_node_resource, .name = host->name};
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;
    int rc = cc_kube_get(host->options->kube, &ref, &json, err);
    return rc != 0 ? rc : replace(&host->node, json, err);
}

static json_t *object_at(json_t *parent, const char *key) {
    if (!json_object_get(parent, key))
        cc_json_set_new(parent, key, json_object());
    return json_object_get(parent, key);
}

void op_node_patch_key(json_t *patch, const char *map, const char *key, const char *value) {
    cc_json_set_text(object_at(object_at(patch, "metadata"), map), key, value);
}

int op_node_patch(const struct cc_kube *kube, const struct cc_node **node, json_t *patch, struct cc_err *err) {
    if (json_object_size(patch) == 0)
        return 0;
    const struct cc_object_meta *meta = &(*node)->base.meta;
    struct cc_kube_ref ref = {.resource = &cc_node_resource, .name = meta->name};
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;
    cc_json_set_text(object_at(patch, "metadata"), "resourceVersion", meta->resource_version);
    int rc = cc_kube_patch(kube, &ref, CC_PATCH_MERGE, patch, &json, err);
    return rc != 0 ? rc : replace(node, json, err);
}

int op_host_patch_condition(struct op_host *host, json_t *take_condition, struct cc_err *err) {
    struct cc_kube_ref ref = {.resource = &cc_node_resource, .name = host->name, .subresource = "status"};
    json_t *patch cc_cleanup(cc_json_decref_p) = json_pack("{s:{s:[o]}}", "status", "conditions", take_condition);
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;
    int rc = cc_kube_patch(host->options->kube, &ref, CC_PATCH_STRATEGIC, patch, &json, err);
    return rc != 0 ? rc : replace(&host->node, json, err);
}

int op_host_patch_virtual_node(struct op_host *host, size_t index, json_t *patch, struct cc_err *err) {
    const struct cc_node *node = cc_node_of(host->virtual_nodes.items[index]);
    int rc = op_node_patch(host->options->kube, &node, patch, err);
    host->virtual_nodes.items[index] = &node->base;
    return rc;
}
