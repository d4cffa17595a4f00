#include "hosts/cloud.h"

#include "base/json.h"
#include "base/text.h"
#include "meta/host_protection.h"

#define KEY_AZURE_MANAGED "kubernetes.azure.com/managed"

static const char *const protections[] = {CC_KEY_SCALE_DOWN_DISABLED, "karpenter.sh/do-not-disrupt"};

/* Without a registry, a host may hold the only copy of a snapshot that no pod on it refers to. */
static bool needs_protection(const struct op_host *host) {
    return op_host_is_in_use(host) || (!host->options->has_registry && op_host_has_virtual_node(host));
}

/* An annotation that an administrator set is neither changed nor removed. */
static void add_protections(const struct op_host *host, json_t *patch, struct cc_arena *arena) {
    const struct cc_strmap *have = &host->node->base.meta.annotations;
    const char *added_before = cc_strmap_text(have, OP_KEY_ADDED_ANNOTATIONS), *added = NULL;
    bool is_needed = needs_protection(host);

    for (size_t i = 0; i < CC_ARRAY_LENGTH(protections); i++) {
        const char *key = protections[i];
        bool is_present = cc_strmap_has(have, key);
        if (is_present && !cc_text_contains(added_before, key))
            continue;
        if (is_needed != is_present)
            op_node_patch_key(patch, "annotations", key, is_needed ? "true" : NULL);
        if (is_needed)
            added = added ? cc_arena_printf(arena, "%s,%s", added, key) : key;
    }
    if (!cc_text_equal(added, added_before))
        op_node_patch_key(patch, "annotations", OP_KEY_ADDED_ANNOTATIONS, added);
}

int op_cloud_mark_host(struct op_host *host, struct cc_err *err) {
    json_t *patch cc_cleanup(cc_json_decref_p) = json_object();
    const struct cc_object_meta *meta = &host->node->base.meta;
    /* The label goes last: it is how a later reconcile finds what is left to remove. */
    bool is_watched = op_host_has_virtual_node(host) || host->guard || host->sensor;

    if (is_watched != cc_strmap_has(&meta->labels, OP_KEY_WATCHED_HOST))
        op_node_patch_key(patch, "labels", OP_KEY_WATCHED_HOST, is_watched ? "true" : NULL);
    add_protections(host, patch, &host->arena);
    return op_node_patch(host->options->kube, &host->node, patch, err);
}

/* Karpenter and Cluster API treat two Nodes with one providerID as an error, and the field cannot be changed later.
 * cluster-autoscaler would count both in the node group, and may take the virtual one as the model of a new host. */
static bool may_share_provider_id(const struct cc_node *node) {
    return cc_text_starts_with(node->provider_id, "gce://") &&
           !cc_strmap_has(&node->base.meta.labels, "karpenter.sh/nodepool") &&
           !cc_strmap_has(&node->base.meta.annotations, "cluster.x-k8s.io/machine");
}

/* A cloud controller deletes a Node that is not Ready and has no instance. */
static json_t *patch_for(const struct cc_node *host, const struct cc_node *virtual_node, bool is_autoscaled) {
    json_t *patch = json_object();
    if (cc_text_is_empty(virtual_node->provider_id) && !is_autoscaled && may_share_provider_id(host)) {
        json_t *spec = json_object();
        cc_json_set_text(spec, "providerID", host->provider_id);
        cc_json_set_new(patch, "spec", spec);
        /* Removing this Node would now remove the host's instance. */
        op_node_patch_key(patch, "annotations", CC_KEY_SCALE_DOWN_DISABLED, "true");
    }
    if (cc_text_starts_with(host->provider_id, "azure://") &&
        !cc_strmap_has(&virtual_node->base.meta.labels, KEY_AZURE_MANAGED))
        op_node_patch_key(patch, "labels", KEY_AZURE_MANAGED, "false");
    return patch;
}

/* With autoscaling, no providerID keeps the virtual Node through a reboot or a partition of its host. */
static bool may_be_alive(const struct op_host *host) {
    return host->options->is_autoscaled ? !host->node->is_out_of_service : op_node_is_up(host->node);
}

int op_cloud_mark_virtual_nodes(struct op_host *host, struct cc_err *err) {
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < host->virtual_nodes.count; i++) {
        const struct cc_node *node = cc_node_of(host->virtual_nodes.items[i]);
        bool has_host = host->node && op_host_owns(host, node);
        const char *kept_for = has_host && op_host_is_in_use(host) && may_be_alive(host) ? host->name : NULL;
        json_t *patch cc_cleanup(cc_json_decref_p) =
            has_host ? patch_for(host->node, node, host->options->is_autoscaled) : json_object();
        if (!cc_text_equal(cc_strmap_text(&node->base.meta.annotations, OP_KEY_KEPT_FOR), kept_for))
            op_node_patch_key(patch, "annotations", OP_KEY_KEPT_FOR, kept_for);
        rc = op_host_patch_virtual_node(host, i, patch, err);
    }
    return rc;
}
