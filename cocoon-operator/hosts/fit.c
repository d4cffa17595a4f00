#include "hosts/fit.h"

#include "api/pod_requests.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/host_fitness.h"

void op_fit_init(struct op_fit *fit, const json_t *node) {
    const char *name;
    json_t *quantity;

    *fit = (struct op_fit){.node = node};
    json_object_foreach (cc_json_path(node, "status", "allocatable", NULL), name, quantity)
        if (fit->resource_count < OP_FIT_RESOURCES_MAX)
            fit->resources[fit->resource_count++] =
                (struct op_fit_resource){.name = name, .allocatable = cc_amount_of(name, json_string_value(quantity))};
}

void op_fit_add_guest(struct op_fit *fit, const json_t *pod) {
    fit->guest_count++;
    for (struct op_fit_resource *item = fit->resources; item < fit->resources + fit->resource_count; item++)
        item->requested = cc_amount_add(item->requested, cc_pod_request(pod, item->name));
}

/* --- labels ------------------------------------------------------------------------------------------------------- */

/* Gt and Lt, which the operator never writes, match nothing. */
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
    const char *key;
    json_t *value;

    json_object_foreach (cc_json_member(spec, "nodeSelector"), key, value)
        if (!json_equal(value, cc_json_member(labels, key)))
            return false;
    for (size_t i = 0; i < json_array_size(terms); i++)
        if (matches_term(labels, json_array_get(terms, i)))
            return true;
    return !terms;
}

/* --- resources ---------------------------------------------------------------------------------------------------- */

static bool offers(const struct op_fit *fit, const char *name) {
    for (size_t i = 0; i < fit->resource_count; i++)
        if (cc_text_equal(fit->resources[i].name, name))
            return true;
    return false;
}

static bool offers_all(const struct op_fit *fit, const json_t *spec) {
    const char *name;
    json_t *container, *quantity;
    size_t i;

    json_array_foreach (cc_json_member(spec, "containers"), i, container)
        json_object_foreach (cc_json_path(container, "resources", "requests", NULL), name, quantity)
            if (cc_amount_of(name, json_string_value(quantity)) > 0 && !offers(fit, name))
                return false;
    return true;
}

/* Kubernetes' own taints stand for a cordon or a Node that is not Ready. */
static bool is_closed(const json_t *node) {
    const json_t *taint;
    size_t i;

    json_array_foreach (cc_json_path(node, "spec", "taints", NULL), i, taint) {
        const char *key = cc_text_or(cc_json_text(taint, "key"), "");
        if (cc_text_starts_with(key, "node.kubernetes.io/") || cc_text_equal(key, CC_KEY_HOST_NOT_READY))
            return true;
    }
    return false;
}

bool op_fit_needs_another_host(const struct op_fit *fit, const json_t *pod) {
    const json_t *spec = cc_json_member(pod, "spec");
    if (!matches_labels(cc_json_path(fit->node, "metadata", "labels", NULL), spec) || !offers_all(fit, spec))
        return false;
    bool is_full = fit->guest_count > 0 && is_closed(fit->node);
    for (const struct op_fit_resource *item = fit->resources; item < fit->resources + fit->resource_count; item++) {
        int64_t request = cc_pod_request(pod, item->name);
        if (request > item->allocatable)
            return false;
        is_full |= request > 0 && request > item->allocatable - item->requested;
    }
    return is_full;
}
