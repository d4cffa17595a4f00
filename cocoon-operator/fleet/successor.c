#include "fleet/successor.h"

#include "base/json.h"
#include "base/text.h"
#include "meta/components.h"

#define TEMPLATE_HASH "pod-template-hash"
#define DELETION_COST "controller.kubernetes.io/pod-deletion-cost"
#define LOWEST_COST "-2147483647"

static const char *metadata_of(const json_t *object, const char *field) {
    return cc_text_or(cc_json_text(cc_json_member(object, "metadata"), field), "");
}

static const char *label_of(const json_t *object, const char *key) {
    return cc_text_or(cc_json_text(cc_json_path(object, "metadata", "labels", NULL), key), "");
}

static bool has_condition(const json_t *pod, const char *type, const char *field, const char *value) {
    const json_t *condition;
    size_t i;

    json_array_foreach (cc_json_path(pod, "status", "conditions", NULL), i, condition)
        if (cc_text_equal(cc_json_text(condition, "type"), type))
            return cc_text_equal(cc_json_text(condition, field), value);
    return false;
}

static bool have_same_label(const struct cc_node *a, const struct cc_node *b, const char *key) {
    return cc_text_equal(cc_strmap_text(&a->base.meta.labels, key), cc_strmap_text(&b->base.meta.labels, key));
}

bool op_successor_fits(const json_t *replica_set, const struct cc_node *source, const struct cc_fit *fit) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_need need = cc_need_of_pod(cc_json_path(replica_set, "spec", "template", NULL), NULL, &arena);

    return have_same_label(source, fit->node, "kubernetes.io/arch") &&
           have_same_label(source, fit->node, "kubernetes.io/os") && cc_fit_obstacles(fit, &need) == 0;
}

/* Borrowed. It is added, as an empty value of that type, if the parent lacks it. */
static json_t *ensure(json_t *parent, const char *key, json_t *(*empty)(void)) {
    if (!cc_json_member(parent, key))
        cc_json_set_new(parent, key, empty());
    return cc_json_member(parent, key);
}

/* An affinity, unlike spec.nodeName, leaves all other checks to the scheduler. Any one term admits a Node. */
static void require_node(json_t *spec, const char *node_name) {
    json_t *affinity = ensure(ensure(spec, "affinity", json_object), "nodeAffinity", json_object);
    json_t *required = ensure(affinity, "requiredDuringSchedulingIgnoredDuringExecution", json_object);
    json_t *terms = ensure(required, "nodeSelectorTerms", json_array), *term;
    size_t i;

    if (json_array_size(terms) == 0)
        cc_json_append_new(terms, json_object());
    json_array_foreach (terms, i, term)
        cc_json_append_new(
            ensure(term, "matchFields", json_array),
            json_pack("{s:s, s:s, s:[s]}", "key", "metadata.name", "operator", "In", "values", node_name));
}

json_t *op_successor_new(const json_t *replica_set, const json_t *pod, const char *node_name) {
    json_t *successor = json_deep_copy(cc_json_path(replica_set, "spec", "template", NULL));
    json_t *metadata = ensure(successor, "metadata", json_object);

    cc_json_set_text(successor, "apiVersion", "v1");
    cc_json_set_text(successor, "kind", "Pod");
    /* With a fixed name, a repeated request creates no second successor. */
    cc_json_set_new(metadata, "name",
                    json_sprintf("%s-%.8s", metadata_of(replica_set, "name"), metadata_of(pod, "uid")));
    cc_json_set_new(metadata, "ownerReferences",
                    json_pack("[{s:s, s:s, s:s, s:s}]", "apiVersion", "v1", "kind", "Pod", "name",
                              metadata_of(pod, "name"), "uid", metadata_of(pod, "uid")));
    json_object_del(cc_json_member(metadata, "labels"), TEMPLATE_HASH);
    require_node(ensure(successor, "spec", json_object), node_name);
    return successor;
}

bool op_successor_is_for(const json_t *successor, const json_t *pod) {
    const json_t *owner = json_array_get(cc_json_path(successor, "metadata", "ownerReferences", NULL), 0);

    return cc_text_equal(cc_json_text(owner, "uid"), metadata_of(pod, "uid"));
}

bool op_successor_is_unschedulable(const json_t *successor) {
    return has_condition(successor, "PodScheduled", "reason", "Unschedulable");
}

json_t *op_successor_retirement(const json_t *pod) {
    return json_pack("{s:{s:s, s:{s:s}}}", "metadata", "uid", metadata_of(pod, "uid"), "annotations", DELETION_COST,
                     LOWEST_COST);
}

json_t *op_successor_adoption(const json_t *replica_set, const json_t *successor) {
    return json_pack("{s:{s:s, s:n, s:{s:s}}}", "metadata", "resourceVersion",
                     metadata_of(successor, "resourceVersion"), "ownerReferences", "labels", TEMPLATE_HASH,
                     label_of(replica_set, TEMPLATE_HASH));
}

bool op_replica_is_of(const json_t *pod, const json_t *replica_set) {
    return *label_of(pod, TEMPLATE_HASH) &&
           cc_text_equal(label_of(pod, TEMPLATE_HASH), label_of(replica_set, TEMPLATE_HASH)) &&
           cc_text_equal(label_of(pod, CC_COMPONENT_LABEL), label_of(replica_set, CC_COMPONENT_LABEL));
}

bool op_replica_is_ready(const json_t *pod) {
    return has_condition(pod, "Ready", "status", "True");
}
