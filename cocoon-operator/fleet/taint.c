#include "fleet/taint.h"

#include "base/json.h"
#include "base/text.h"
#include "meta/host_fitness.h"
#include "meta/memory_pressure.h"
#include "pods/node_support.h"

static const char *status_of(const struct cc_node *node) {
    const struct cc_condition *condition =
        node ? cc_condition_find(node->conditions, node->condition_count, CC_NODE_CONDITION_HOST_READY) : NULL;

    return condition ? condition->status : "";
}

bool op_taint_is_due(const struct cc_node *before, const struct cc_node *after) {
    /* The first sight also removes a taint whose cause has ended while no operator ran. */
    return !before || cc_text_equal(status_of(after), "False") || !cc_text_equal(status_of(before), status_of(after)) ||
           cc_node_has_memory_pressure(before) || cc_node_has_memory_pressure(after) ||
           op_node_is_unsupported(before) || op_node_is_unsupported(after);
}

/* True if that adds the taint. */
static bool set_taint(json_t *taints, const char *key, bool is_wanted) {
    for (size_t i = 0; i < json_array_size(taints); i++) {
        if (!cc_text_equal(cc_json_text(json_array_get(taints, i), "key"), key))
            continue;
        if (!is_wanted)
            json_array_remove(taints, i);
        return false;
    }
    if (is_wanted)
        cc_json_append_new(taints, json_pack("{s:s, s:s}", "key", key, "effect", "NoSchedule"));
    return is_wanted;
}

CC_YIELDS static int update(const struct cc_kube *kube, struct cc_event_recorder *events, const struct cc_node *node,
                            json_t *present, struct cc_err *err) {
    const struct cc_object_meta *meta = &node->base.meta;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *taints cc_cleanup(cc_json_decref_p) = present ? json_copy(present) : json_array();
    bool is_newly_unsupported = set_taint(taints, OP_TAINT_UNSUPPORTED_AGENT, op_node_is_unsupported(node));

    set_taint(taints, CC_KEY_HOST_NOT_READY, cc_text_equal(status_of(node), "False"));
    set_taint(taints, CC_KEY_MEMORY_PRESSURE, cc_node_has_memory_pressure(node));
    if (present ? json_equal(taints, present) : json_array_size(taints) == 0)
        return 0;
    json_t *patch cc_cleanup(cc_json_decref_p) = json_pack("{s:{s:s}, s:{s:O}}", "metadata", "resourceVersion",
                                                           meta->resource_version, "spec", "taints", taints);
    int rc = cc_kube_patch(kube, &(struct cc_kube_ref){.resource = &cc_node_resource, .name = meta->name},
                           CC_PATCH_MERGE, patch, NULL, err);
    struct cc_event_object object = {
        .resource = &cc_node_resource, .namespace = "", .name = meta->name, .uid = meta->uid};

    /* Event UnsupportedAgent (Warning, virtual Node): Its agent is too old, so it has been tainted. */
    if (rc == 0 && is_newly_unsupported)
        cc_event_record(events, &object, CC_EVENT_WARNING, "UnsupportedAgent", "%s",
                        op_describe_unsupported(node, &arena));
    return rc;
}

int op_taint_reconcile(const struct cc_kube *kube, struct cc_event_recorder *events, const char *name,
                       struct cc_err *err) {
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_object *node = NULL;
    int rc = cc_kube_get(kube, &(struct cc_kube_ref){.resource = &cc_node_resource, .name = name}, &json, err);

    if (rc == 0)
        rc = cc_node_decode(json, &node, err);
    if (rc == 0)
        rc = update(kube, events, cc_node_of(node), cc_json_path(json, "spec", "taints", NULL), err);
    cc_object_unref(node);
    return rc == CC_NOT_FOUND ? 0 : rc;
}
