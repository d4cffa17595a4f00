#include "meta/node_fit.h"

#include "api/pod_requests.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/host_fitness.h"
#include "meta/host_loss.h"
#include "meta/memory_pressure.h"
#include "meta/platform.h"

static const char *const USUAL_RESOURCES[] = {"pods", "cpu", "memory", "ephemeral-storage"};

const char *cc_platform_of_guest(const char *recorded, const struct cc_strmap *labels, struct cc_arena *arena) {
    return cc_text_is_empty(recorded) ? cc_platform_of_new_guests(labels, arena) : cc_arena_strdup(arena, recorded);
}

/* --- needs -------------------------------------------------------------------------------------------------------- */

/* A fork's size is in the request of the whole pod. */
static int64_t cached_request(const struct cc_pod *pod, const char *resource) {
    int64_t whole = cc_amount_of(resource, cc_resource_get(&pod->resources.requests, resource)), sum = 0;

    if (cc_text_equal(pod->phase, "Succeeded") || cc_text_equal(pod->phase, "Failed"))
        return 0;
    if (cc_text_equal(resource, "pods"))
        return 1;
    for (size_t i = 0; i < pod->container_count; i++)
        sum = cc_amount_add(sum,
                            cc_amount_of(resource, cc_resource_get(&pod->containers[i].resources.requests, resource)));
    return whole > sum ? whole : sum;
}

static struct cc_request *find_request(const struct cc_need *need, const char *resource) {
    for (size_t i = 0; i < need->request_count; i++)
        if (cc_text_equal(need->requests[i].resource, resource))
            return &need->requests[i];
    return NULL;
}

static struct cc_need usual_need(const char *platform, size_t further_resources, struct cc_arena *arena) {
    struct cc_need need = {.platform = platform};

    need.requests = CC_ARENA_ARRAY(arena, struct cc_request, CC_ARRAY_LENGTH(USUAL_RESOURCES) + further_resources);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(USUAL_RESOURCES); i++)
        need.requests[need.request_count++].resource = USUAL_RESOURCES[i];
    return need;
}

struct cc_need cc_need_of_pod(const json_t *pod, const char *platform, struct cc_arena *arena) {
    const json_t *spec = cc_json_member(pod, "spec"), *containers = cc_json_member(spec, "containers");
    json_t *container, *quantity;
    const char *name;
    size_t i, count = 0;

    json_array_foreach (containers, i, container)
        count += json_object_size(cc_json_path(container, "resources", "requests", NULL));
    struct cc_need need = usual_need(platform, count, arena);

    json_array_foreach (containers, i, container)
        json_object_foreach (cc_json_path(container, "resources", "requests", NULL), name, quantity)
            if (!find_request(&need, name))
                need.requests[need.request_count++].resource = cc_arena_strdup(arena, name);
    for (i = 0; i < need.request_count; i++)
        need.requests[i].amount = cc_pod_request(pod, need.requests[i].resource);
    cc_json_strmap(cc_json_member(spec, "nodeSelector"), arena, &need.selector);
    need.terms = cc_json_path(spec, "affinity", "nodeAffinity", "requiredDuringSchedulingIgnoredDuringExecution",
                              "nodeSelectorTerms", NULL);
    need.tolerations = cc_json_member(spec, "tolerations") ? cc_json_member(spec, "tolerations") : json_null();
    return need;
}

static bool names_a_host(const json_t *terms) {
    const json_t *term, *expression;
    size_t i, k;

    json_array_foreach (terms, i, term)
        json_array_foreach (cc_json_member(term, "matchExpressions"), k, expression)
            if (cc_text_equal(cc_json_text(expression, "key"), "kubernetes.io/hostname") &&
                cc_text_equal(cc_json_text(expression, "operator"), "In"))
                return true;
    return false;
}

struct cc_need cc_need_of_successor(const json_t *pod, const char *platform, struct cc_arena *arena) {
    struct cc_need need = cc_need_of_pod(pod, platform, arena);

    if (names_a_host(need.terms))
        need.terms = NULL;
    return need;
}

struct cc_need cc_need_of_cached_pod(const struct cc_pod *pod, const char *platform, struct cc_arena *arena) {
    struct cc_need need = usual_need(platform, 0, arena);

    for (size_t i = 0; i < need.request_count; i++)
        need.requests[i].amount = cached_request(pod, need.requests[i].resource);
    need.selector = pod->node_selector;
    return need;
}

void cc_need_set_request(struct cc_need *need, const char *resource, int64_t amount) {
    struct cc_request *request = find_request(need, resource);

    if (request)
        request->amount = amount;
}

/* --- resources ---------------------------------------------------------------------------------------------------- */

void cc_fit_init(struct cc_fit *fit, const struct cc_node *node) {
    *fit = (struct cc_fit){.node = node};
    for (size_t i = 0; i < node->allocatable.count && i < CC_FIT_RESOURCES_MAX; i++) {
        const struct cc_resource_entry *entry = &node->allocatable.items[i];

        fit->resources[fit->resource_count++] =
            (struct cc_fit_resource){.name = entry->name, .allocatable = cc_amount_of(entry->name, entry->quantity)};
    }
}

void cc_fit_add_guest(struct cc_fit *fit, const json_t *pod) {
    fit->guest_count++;
    for (struct cc_fit_resource *item = fit->resources; item < fit->resources + fit->resource_count; item++)
        item->requested = cc_amount_add(item->requested, cc_pod_request(pod, item->name));
}

void cc_fit_add_cached_guest(struct cc_fit *fit, const struct cc_pod *pod) {
    fit->guest_count++;
    for (struct cc_fit_resource *item = fit->resources; item < fit->resources + fit->resource_count; item++)
        item->requested = cc_amount_add(item->requested, cached_request(pod, item->name));
}

void cc_fit_add_need(struct cc_fit *fit, const struct cc_need *need) {
    fit->guest_count++;
    for (struct cc_fit_resource *item = fit->resources; item < fit->resources + fit->resource_count; item++) {
        const struct cc_request *request = find_request(need, item->name);

        item->requested = cc_amount_add(item->requested, request ? request->amount : 0);
    }
}

static struct cc_fit_resource resource_of(const struct cc_fit *fit, const char *name) {
    for (size_t i = 0; i < fit->resource_count; i++)
        if (cc_text_equal(fit->resources[i].name, name))
            return fit->resources[i];
    return (struct cc_fit_resource){.name = name, .allocatable = fit->resource_count == 0 ? INT64_MAX : 0};
}

int64_t cc_fit_left(const struct cc_fit *fit, const char *resource) {
    struct cc_fit_resource item = resource_of(fit, resource);

    return item.allocatable - item.requested;
}

const char *cc_fit_shortage(const struct cc_fit *fit, const struct cc_need *need) {
    for (size_t i = 0; i < need->request_count; i++)
        if (need->requests[i].amount > resource_of(fit, need->requests[i].resource).allocatable)
            return need->requests[i].resource;
    return NULL;
}

static bool is_full(const struct cc_fit *fit, const struct cc_need *need) {
    for (size_t i = 0; i < need->request_count; i++)
        if (need->requests[i].amount > 0 && need->requests[i].amount > cc_fit_left(fit, need->requests[i].resource))
            return true;
    return false;
}

/* --- labels ------------------------------------------------------------------------------------------------------- */

/* The operators Gt and Lt match nothing here, since cocoon-operator never writes them. */
static bool matches_expression(const struct cc_strmap *labels, const json_t *expression) {
    const char *label = cc_strmap_get(labels, cc_text_or(cc_json_text(expression, "key"), ""));
    const char *test = cc_json_text(expression, "operator");
    const json_t *value;
    bool is_listed = false;
    size_t i;

    json_array_foreach (cc_json_member(expression, "values"), i, value)
        is_listed |= label && cc_text_equal(label, json_string_value(value));
    return cc_text_equal(test, is_listed ? "In" : "NotIn") || cc_text_equal(test, label ? "Exists" : "DoesNotExist");
}

static bool matches_term(const struct cc_strmap *labels, const json_t *term) {
    const json_t *expressions = cc_json_member(term, "matchExpressions");
    for (size_t i = 0; i < json_array_size(expressions); i++)
        if (!matches_expression(labels, json_array_get(expressions, i)))
            return false;
    return json_array_size(expressions) > 0 && !cc_json_member(term, "matchFields");
}

static bool matches_labels(const struct cc_strmap *labels, const struct cc_need *need) {
    for (size_t i = 0; i < need->selector.count; i++)
        if (!cc_text_equal(cc_strmap_get(labels, need->selector.items[i].key), need->selector.items[i].value))
            return false;
    for (size_t i = 0; i < json_array_size(need->terms); i++)
        if (matches_term(labels, json_array_get(need->terms, i)))
            return true;
    return !need->terms;
}

/* --- taints and conditions ---------------------------------------------------------------------------------------- */

static bool is_tolerated(const struct cc_taint *taint, const json_t *tolerations) {
    const json_t *own;
    size_t i;

    json_array_foreach (tolerations, i, own)
        if (cc_text_equal(cc_text_or(cc_json_text(own, "key"), taint->key), taint->key) &&
            cc_text_equal(cc_text_or(cc_json_text(own, "effect"), taint->effect), taint->effect) &&
            (cc_text_equal(cc_json_text(own, "operator"), "Exists") ||
             cc_text_equal(cc_text_or(cc_json_text(own, "value"), ""), taint->value)))
            return true;
    return false;
}

static bool repels(const struct cc_node *node, const struct cc_need *need) {
    for (size_t i = 0; need->tolerations && i < node->taint_count; i++)
        if (!cc_text_equal(node->taints[i].effect, "PreferNoSchedule") &&
            !is_tolerated(&node->taints[i], need->tolerations))
            return true;
    return false;
}

static bool is_closed(const struct cc_node *node) {
    const struct cc_condition *host =
        cc_condition_find(node->conditions, node->condition_count, CC_NODE_CONDITION_HOST_READY);

    return !cc_node_is_ready(node) || node->unschedulable || node->is_out_of_service ||
           (host && cc_text_equal(host->status, "False"));
}

/* --- the estimate ------------------------------------------------------------------------------------------------- */

unsigned cc_fit_obstacles(const struct cc_fit *fit, const struct cc_need *need) {
    const struct cc_node *node = fit->node;
    const struct cc_strmap *labels = &node->base.meta.labels;

    return (matches_labels(labels, need) ? 0U : CC_FIT_LABELS) |
           (cc_platform_excludes(need->platform, labels) ? CC_FIT_PLATFORM : 0U) |
           (cc_fit_shortage(fit, need) ? CC_FIT_TOO_SMALL : 0U) | (is_closed(node) ? CC_FIT_CLOSED : 0U) |
           (cc_node_has_memory_pressure(node) ? CC_FIT_SHORT : 0U) | (repels(node, need) ? CC_FIT_TAINTED : 0U) |
           (is_full(fit, need) ? CC_FIT_FULL : 0U);
}

const char *cc_fit_describe(unsigned obstacles) {
    if (obstacles & (CC_FIT_UNSUITED | CC_FIT_CLOSED))
        return "is not Ready, is cordoned, or is not of the kind that the pod needs";
    if (obstacles & CC_FIT_SHORT)
        return "is short of memory";
    return obstacles & CC_FIT_TAINTED ? "has a taint that the pod does not tolerate" : "lacks the capacity for the pod";
}

bool cc_node_may_serve(const struct cc_node *node, const struct cc_pod *pod, const char *platform) {
    const struct cc_need need = {.selector = pod->node_selector, .platform = platform};

    return !(cc_fit_obstacles(&(struct cc_fit){.node = node}, &need) & (CC_FIT_UNSUITED | CC_FIT_CLOSED));
}
