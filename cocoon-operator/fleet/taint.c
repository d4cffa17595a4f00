#include "fleet/taint.h"

#include "base/json.h"
#include "base/text.h"
#include "meta/host_fitness.h"

static const char *status_of(const struct cc_node *node) {
    const struct cc_condition *condition =
        node ? cc_condition_find(node->conditions, node->condition_count, CC_NODE_CONDITION_HOST_READY) : NULL;

    return condition ? condition->status : "";
}

bool op_taint_is_due(const struct cc_node *before, const struct cc_node *after) {
    return cc_text_equal(status_of(after), "False") || !cc_text_equal(status_of(before), status_of(after));
}

static const json_t *condition_of(const json_t *node, const char *type) {
    const json_t *condition;
    size_t i;

    json_array_foreach (cc_json_path(node, "status", "conditions", NULL), i, condition)
        if (cc_text_equal(cc_json_text(condition, "type"), type))
            return condition;
    return NULL;
}

/* An agent writes all its conditions with one heartbeat. After a rollback, the older agent renews Ready alone. */
static bool needs_taint(const json_t *node) {
    const json_t *host = condition_of(node, CC_NODE_CONDITION_HOST_READY);

    return cc_text_equal(cc_json_text(host, "status"), "False") &&
           cc_text_equal(cc_json_text(host, "lastHeartbeatTime"),
                         cc_json_text(condition_of(node, "Ready"), "lastHeartbeatTime"));
}

int op_taint_reconcile(const struct cc_kube *kube, const char *name, struct cc_err *err) {
    struct cc_kube_ref ref = {.resource = &cc_node_resource, .name = name};
    json_t *node cc_cleanup(cc_json_decref_p) = NULL;
    json_t *taints cc_cleanup(cc_json_decref_p) = json_array();
    int rc = cc_kube_get(kube, &ref, &node, err);

    if (rc != 0)
        return rc == CC_NOT_FOUND ? 0 : rc;
    const json_t *present = cc_json_path(node, "spec", "taints", NULL);
    json_t *taint;
    size_t i;

    json_array_foreach (present, i, taint)
        if (!cc_text_equal(cc_json_text(taint, "key"), CC_KEY_HOST_NOT_READY))
            cc_json_append_new(taints, json_incref(taint));
    if (needs_taint(node))
        cc_json_append_new(taints, json_pack("{s:s, s:s}", "key", CC_KEY_HOST_NOT_READY, "effect", "NoSchedule"));
    if (json_array_size(taints) == json_array_size(present))
        return 0;
    json_t *patch cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:O?}, s:{s:O}}", "metadata", "resourceVersion",
                  cc_json_path(node, "metadata", "resourceVersion", NULL), "spec", "taints", taints);

    return cc_kube_patch(kube, &ref, CC_PATCH_MERGE, patch, NULL, err);
}
