#include "fleet/keep_agent.h"

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "fleet/subnets.h"
#include "kube/lean_meta.h"
#include "meta/host_removal.h"

enum verdict { UNKNOWN, IN_USE, UNUSED };

struct removal {
    struct cc_object base;
    const char *node;
    enum verdict verdict;
};

/* Of the init container's last run that has ended; -1 = none has. */
static json_int_t exit_status(const json_t *pod, const char *container) {
    const json_t *status;
    size_t i;

    json_array_foreach (cc_json_path(pod, "status", "initContainerStatuses", NULL), i, status)
        if (cc_text_equal(cc_json_text(status, "name"), container))
            return cc_json_int(cc_json_path(status, "state", "terminated", NULL), "exitCode",
                               cc_json_int(cc_json_path(status, "lastState", "terminated", NULL), "exitCode", -1));
    return -1;
}

/* `remove` refuses if a guest has arrived since `check`. Once that guest has left, `remove` fails with another status,
 * because the agent is back, and that stops the agent again. */
static enum verdict verdict_of(const json_t *pod) {
    if (exit_status(pod, "check") == CC_EXIT_HOST_IN_USE || exit_status(pod, "remove") == CC_EXIT_HOST_IN_USE)
        return IN_USE;
    return exit_status(pod, "check") == 0 ? UNUSED : UNKNOWN;
}

static int decode(const json_t *json, struct cc_object **ret, struct cc_err *err) {
    struct removal *removal = CC_NEW(struct removal);
    int rc = cc_lean_meta_decode(json, NULL, &removal->base.arena, &removal->base.meta, err);

    removal->base.references = 1;
    removal->node = cc_json_text_dup(cc_json_member(json, "spec"), "nodeName", &removal->base.arena);
    removal->verdict = verdict_of(json);
    if (rc == 0)
        *ret = &removal->base;
    else
        cc_object_unref(&removal->base);
    return rc;
}

const struct cc_kube_resource op_removal_resource = {
    .api_version = "v1", .kind = "Pod", .plural = "pods", .namespaced = true, .decode = decode};

const char *op_removal_node(const struct cc_object *pod) {
    return ((const struct removal *)pod)->node;
}

static bool needs_agent(const struct op_fleet *fleet, const struct cc_object *node, bool is_kept) {
    struct cc_object_list pods cc_cleanup(cc_object_list_done) = {0};

    if (!cc_text_equal(cc_strmap_get(&node->meta.labels, CC_KEY_VM_HOST), "remove"))
        return op_node_has_labels(node, fleet->options.host_labels);
    cc_cache_list(fleet->removals, &pods);
    for (size_t i = 0; i < pods.count; i++) {
        const struct removal *removal = (const struct removal *)pods.items[i];

        if (cc_text_equal(removal->node, node->meta.name) && !cc_object_is_deleting(&removal->base.meta) &&
            removal->verdict != UNKNOWN)
            return removal->verdict == IN_USE;
    }
    return is_kept;
}

int op_keep_agent_reconcile(const struct op_fleet *fleet, const char *name, struct cc_err *err) {
    const struct cc_kube_ref ref = {.resource = &cc_node_resource, .name = name};
    const struct cc_object *node = cc_cache_get(fleet->nodes, "", name);
    bool is_kept = node && cc_strmap_get(&node->meta.labels, CC_KEY_KEEP_AGENT);
    json_t *patch cc_cleanup(cc_json_decref_p) = NULL;

    if (node && needs_agent(fleet, node, is_kept) != is_kept)
        patch = json_pack("{s:{s:s, s:{s:s?}}}", "metadata", "resourceVersion", node->meta.resource_version, "labels",
                          CC_KEY_KEEP_AGENT, is_kept ? NULL : "true");
    cc_object_unref(node);
    return patch ? cc_kube_patch(fleet->options.kube, &ref, CC_PATCH_MERGE, patch, NULL, err) : 0;
}
