#include "meta/node_fit.h"

#include "api/pod_requests.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/host_fitness.h"
#include "meta/host_loss.h"
#include "meta/platform.h"
#include "meta/pod_factory.h"

bool cc_node_selector_matches(const struct cc_strmap *selector, const struct cc_strmap *labels) {
    for (size_t i = 0; i < selector->count; i++)
        if (!cc_text_equal(cc_strmap_get(labels, selector->items[i].key), selector->items[i].value))
            return false;
    return true;
}

bool cc_node_may_serve(const struct cc_node *node, const struct cc_pod *pod, const char *platform) {
    const struct cc_condition *host =
        cc_condition_find(node->conditions, node->condition_count, CC_NODE_CONDITION_HOST_READY);
    const struct cc_strmap *labels = &node->base.meta.labels;

    return cc_node_is_ready(node) && !node->unschedulable && !(host && cc_text_equal(host->status, "False")) &&
           cc_node_selector_matches(&pod->node_selector, labels) && !cc_platform_excludes(platform, labels);
}

const char *cc_platform_of_guest(const char *recorded, const struct cc_strmap *labels, struct cc_arena *arena) {
    return cc_text_is_empty(recorded) ? cc_platform_of_new_guests(labels, arena) : cc_arena_strdup(arena, recorded);
}

void cc_fit_init(struct cc_fit *fit, const json_t *node) {
    const char *name;
    json_t *quantity;

    *fit = (struct cc_fit){.node = node};
    json_object_foreach (cc_json_path(node, "status", "allocatable", NULL), name, quantity)
        if (fit->resource_count < CC_FIT_RESOURCES_MAX)
            fit->resources[fit->resource_count++] =
                (struct cc_fit_resource){.name = name, .allocatable = cc_amount_of(name, json_string_value(quantity))};
}

void cc_fit_add_guest(struct cc_fit *fit, const json_t *pod) {
    fit->guest_count++;
    for (struct cc_fit_resource *item = fit->resources; item < fit->resources + fit->resource_count; item++)
        item->requested = cc_amount_add(item->requested, cc_pod_request(pod, item->name));
}

/* --- labels ------------------------------------------------------------------------------------------------------- */

/* The operators Gt and Lt match nothing here, since cocoon-operator never writes them. */
static bool matches_expression(const json_t *labels, const json_t *expression) {
    const char *label = cc_json_text(labels, cc_text_or(cc_json_text(expression, "key"), ""));
    const char *test = cc_json_text(expression, "operator");
    const json_t *value;
    bool is_listed = false;
    size_t i;

    json_array_foreach (cc_json_member(expression, "values"), i, value)
        is_listed |= label && cc_text_equal(label, json_string_value(value));
    return cc_text_equal(test, is_listed ? "In" : "NotIn") || cc_text_equal(test, label ? "Exists" : "DoesNotExist");
}

static bool matches_term(const json_t *labels, const json_t *term) {
    const json_t *expressions = cc_json_member(term, "matchExpressions");
    for (size_t i = 0; i < json_array_size(expressions); i++)
        if (!matches_expression(labels, json_array_get(expressions, i)))
            return false;
    return json_array_size(expressions) > 0 && !cc_json_member(term, "matchFields");
}

static bool matches_labels(const json_t *labels, const json_t *spec) {
    const json_t *terms = cc_json_path(spec, "affinity", "nodeAffinity",
                                       "requiredDuringSchedulingIgnoredDuringExecution", "nodeSelectorTerms", NULL);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strmap selector = {0}, present = {0};

    cc_json_strmap(cc_json_member(spec, "nodeSelector"), &arena, &selector);
    cc_json_strmap(labels, &arena, &present);
    if (!cc_node_selector_matches(&selector, &present))
        return false;
    for (size_t i = 0; i < json_array_size(terms); i++)
        if (matches_term(labels, json_array_get(terms, i)))
            return true;
    return !terms;
}

/* --- resources ---------------------------------------------------------------------------------------------------- */

static bool offers(const struct cc_fit *fit, const char *name) {
    for (size_t i = 0; i < fit->resource_count; i++)
        if (cc_text_equal(fit->resources[i].name, name))
            return true;
    return false;
}

static bool offers_all(const struct cc_fit *fit, const json_t *spec) {
    const char *name;
    json_t *container, *quantity;
    size_t i;

    json_array_foreach (cc_json_member(spec, "containers"), i, container)
        json_object_foreach (cc_json_path(container, "resources", "requests", NULL), name, quantity)
            if (cc_amount_of(name, json_string_value(quantity)) > 0 && !offers(fit, name))
                return false;
    return true;
}

bool cc_fit_suits(const struct cc_fit *fit, const json_t *pod) {
    const json_t *spec = cc_json_member(pod, "spec");

    for (const struct cc_fit_resource *item = fit->resources; item < fit->resources + fit->resource_count; item++)
        if (cc_pod_request(pod, item->name) > item->allocatable)
            return false;
    return matches_labels(cc_json_path(fit->node, "metadata", "labels", NULL), spec) && offers_all(fit, spec);
}

bool cc_fit_has_capacity(const struct cc_fit *fit, const json_t *pod) {
    for (const struct cc_fit_resource *item = fit->resources; item < fit->resources + fit->resource_count; item++) {
        int64_t request = cc_pod_request(pod, item->name);
        if (request > 0 && request > item->allocatable - item->requested)
            return false;
    }
    return true;
}

/* --- taints ------------------------------------------------------------------------------------------------------- */

static bool is_tolerated(const struct cc_pod *pod, const json_t *taint) {
    for (const struct cc_toleration *own = pod->tolerations; own < pod->tolerations + pod->toleration_count; own++)
        if ((cc_text_is_empty(own->key) || cc_text_equal(own->key, cc_json_text(taint, "key"))) &&
            (cc_text_is_empty(own->effect) || cc_text_equal(own->effect, cc_json_text(taint, "effect"))) &&
            (cc_text_equal(own->operator_, "Exists") ||
             cc_text_equal(cc_text_or(own->value, ""), cc_text_or(cc_json_text(taint, "value"), ""))))
            return true;
    return false;
}

static bool repels(const json_t *node, const struct cc_pod *pod) {
    const json_t *taint;
    size_t i;

    json_array_foreach (cc_json_path(node, "spec", "taints", NULL), i, taint)
        if (!cc_text_equal(cc_json_text(taint, "effect"), "PreferNoSchedule") && !is_tolerated(pod, taint))
            return true;
    return false;
}

static const char *obstacle_of(const struct cc_fit *fit, const struct cc_node *node, const json_t *json,
                               const struct cc_pod *pod, const char *platform) {
    json_t *successor cc_cleanup(cc_json_decref_p) = json_deep_copy(json);

    if (pod->required_hostname_count > 0)
        cc_pod_place(successor, NULL, NULL);
    if (!cc_node_may_serve(node, pod, platform) || !cc_fit_suits(fit, successor))
        return "is not Ready, is cordoned, or is not of the kind that the pod needs";
    if (repels(fit->node, pod))
        return "has a taint that the pod does not tolerate";
    return cc_fit_has_capacity(fit, successor) ? NULL : "lacks the capacity for the pod";
}

const char *cc_fit_obstacle_for_successor(const struct cc_fit *fit, const json_t *pod, const char *platform) {
    struct cc_object *node = NULL, *decoded = NULL;
    struct cc_err err = {0};
    const char *obstacle = cc_node_decode(fit->node, &node, &err) == 0 && cc_pod_decode(pod, &decoded, &err) == 0
                               ? obstacle_of(fit, cc_node_of(node), pod, cc_pod_of(decoded), platform)
                               : "or the pod is malformed";

    cc_object_unref(node);
    cc_object_unref(decoded);
    return obstacle;
}
