#include "pods/resource_rules.h"

#include <string.h>
#include <sys/param.h>

#include "aio/fiber.h"
#include "api/pod_requests.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/guest_size.h"
#include "obs/log.h"

#define POD_RESOURCES_SINCE_MINOR 34

static const struct cc_kube_resource limit_ranges = {
    .api_version = "v1", .kind = "LimitRange", .plural = "limitranges", .namespaced = true};

static const struct cc_kube_resource quotas = {
    .api_version = "v1", .kind = "ResourceQuota", .plural = "resourcequotas", .namespaced = true};

static void take_least(int64_t *least, const json_t *quantities) {
    int64_t bytes = cc_resource_units(cc_json_text(quantities, "memory"));

    if (bytes > 0 && (*least == 0 || bytes < *least))
        *least = bytes;
}

static int add_range(void *ctx, const json_t *range, struct cc_err *err CC_UNUSED) {
    struct op_limit_ranges *ranges = ctx;
    const json_t *items = cc_json_path(range, "spec", "limits", NULL);

    for (size_t i = 0; i < json_array_size(items); i++) {
        json_t *item = json_array_get(items, i), *quantities;
        const char *key;

        json_object_foreach (item, key, quantities)
            ranges->apply |= cc_json_member(quantities, "cpu") || cc_json_member(quantities, "memory");
        if (cc_text_equal(cc_json_text(item, "type"), "Container")) {
            take_least(&ranges->default_limit, cc_json_member(item, "default"));
            take_least(&ranges->default_request, cc_json_member(item, "defaultRequest"));
        }
    }
    return 0;
}

int op_limit_ranges_read(const struct cc_kube *kube, const char *namespace, struct op_limit_ranges *ranges,
                         struct cc_err *err) {
    const struct cc_kube_selection selection = {.resource = &limit_ranges, .namespace = namespace};
    struct op_limit_ranges found = {.are_read = true};

    if (ranges->are_read)
        return 0;
    int rc = cc_kube_list(kube, &selection, add_range, NULL, &found, NULL, err);

    if (rc != 0 && err->status != 403)
        return rc;
    if (rc != 0)
        cc_log_warn("LimitRanges are ignored; give the operator the rights of the chart", CC_KV("error", err->msg));
    *ranges = found;
    return 0;
}

struct replacement {
    const struct cc_pod *present;
    const struct op_demand *demands;
    struct cc_arena *arena;
    struct op_replacement *verdict;
};

static void exceed(const struct replacement *check, const char *kind, const json_t *object, const char *key,
                   const char *most) {
    check->verdict->refusal = cc_arena_printf(check->arena, "the new size exceeds %s %s, which limits %s to %s", kind,
                                              cc_json_text(cc_json_member(object, "metadata"), "name"), key, most);
}

/* A ratio is a quantity, and is read in thousandths as a CPU's is. */
static bool exceeds_ratio(const struct op_demand *demand, const char *ratio) {
    return demand->request > 0 &&
           (double)demand->limit * 1000 > (double)demand->request * (double)cc_amount_of("cpu", ratio);
}

static int check_range(void *ctx, const json_t *range, struct cc_err *err CC_UNUSED) {
    const struct replacement *check = ctx;
    const json_t *items = cc_json_path(range, "spec", "limits", NULL);

    for (size_t i = 0; i < json_array_size(items); i++) {
        for (const struct op_demand *it = check->demands; it < check->demands + OP_DEMANDS; it++) {
            const json_t *item = json_array_get(items, i);
            const char *most = cc_json_text(cc_json_member(item, "max"), it->resource);
            const char *ratio = cc_json_text(cc_json_member(item, "maxLimitRequestRatio"), it->resource);

            if (ratio && exceeds_ratio(it, ratio))
                exceed(check, limit_ranges.kind, range,
                       cc_arena_printf(check->arena, "the ratio of the %s limit to its request", it->resource), ratio);
            if (most && MAX(it->limit, it->request) > cc_amount_of(it->resource, most))
                exceed(check, limit_ranges.kind, range, it->resource, most);
        }
    }
    return 0;
}

/* Pod-level resources take precedence over those of the container. */
static int64_t present_amount(const struct cc_pod *pod, const char *resource, bool is_limit) {
    const struct cc_container *container = cc_pod_agent_container(pod);
    const char *own = cc_resource_get(is_limit ? &pod->resources.limits : &pod->resources.requests, resource);

    if (!own && container)
        own = cc_resource_get(is_limit ? &container->resources.limits : &container->resources.requests, resource);
    return cc_amount_of(resource, own);
}

static int check_quota(void *ctx, const json_t *quota, struct cc_err *err CC_UNUSED) {
    static const char *const prefixes[] = {"limits.", "requests.", ""};
    const struct replacement *check = ctx;
    const json_t *spec = cc_json_member(quota, "spec"), *status = cc_json_member(quota, "status");

    check->verdict->has_quota = true;
    if (cc_json_member(spec, "scopes") || cc_json_member(spec, "scopeSelector"))
        return 0;
    for (const struct op_demand *it = check->demands; it < check->demands + OP_DEMANDS; it++) {
        for (size_t i = 0; i < CC_ARRAY_LENGTH(prefixes); i++) {
            const char *key = cc_arena_printf(check->arena, "%s%s", prefixes[i], it->resource);
            const char *hard = cc_json_text(cc_json_member(status, "hard"), key);
            int64_t wanted = i == 0 ? it->limit : it->request;
            int64_t others = cc_amount_of(it->resource, cc_json_text(cc_json_member(status, "used"), key)) -
                             present_amount(check->present, it->resource, i == 0);

            if (hard && wanted > 0 && cc_amount_add(MAX(others, 0), wanted) > cc_amount_of(it->resource, hard))
                exceed(check, quotas.kind, quota, key, hard);
        }
    }
    return 0;
}

int op_replacement_check(const struct cc_kube *kube, const struct cc_pod *present,
                         const struct op_demand demands[OP_DEMANDS], struct cc_arena *arena, struct op_replacement *ret,
                         struct cc_err *err) {
    struct cc_kube_selection selection = {.resource = &quotas, .namespace = present->base.meta.namespace};
    struct replacement check = {present, demands, arena, ret};
    int rc = cc_kube_list(kube, &selection, check_quota, NULL, &check, NULL, err);

    selection.resource = &limit_ranges;
    if (rc == 0)
        rc = cc_kube_list(kube, &selection, check_range, NULL, &check, NULL, err);
    return rc;
}

/* *ret stays NULL if the server refuses the path. */
CC_YIELDS static int read_version(const struct cc_kube_transport *transport, json_t **ret, struct cc_err *err) {
    CC_DEADLINE_MS(CC_KUBE_CALL_MS);
    const struct cc_kube_exchange exchange = {.method = "GET", .path = "/version"};
    struct cc_kube_answer response = {0};
    char body[OP_VERSION_BYTES_MAX];
    size_t used = 0;
    int rc = transport->ops->open(transport->ctx, &exchange, &response, err);

    if (rc != 0)
        return rc;
    for (size_t count = 1; rc == 0 && count > 0 && used < sizeof body; used += count)
        rc = transport->ops->read(transport->ctx, response.stream, body + used, sizeof body - used, &count, err);
    transport->ops->close(transport->ctx, response.stream);
    if (rc != 0 || response.status == 403 || response.status == 404)
        return rc;
    return response.status == 200 ? cc_json_parse(body, used, sizeof body, ret, err)
                                  : cc_err_set(err, CC_UNAVAILABLE, "HTTP status %d", response.status);
}

int op_pod_resources_detect(const struct cc_kube *kube, enum op_pod_resources *support, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *version cc_cleanup(cc_json_decref_p) = NULL;
    int32_t minor;

    if (*support != OP_POD_RESOURCES_UNKNOWN)
        return 0;
    if (read_version(&kube->transport, &version, err) != 0)
        return cc_err_wrap(err, "read the version of the API server");
    const char *text = cc_text_or(cc_json_text(version, "emulationMinor"), cc_json_text_dup(version, "minor", &arena));
    /* Managed clusters report "33+". */
    bool is_older =
        cc_parse_int32(cc_arena_strndup(&arena, text, strcspn(text, "+")), 0, POD_RESOURCES_SINCE_MINOR - 1, &minor);

    *support = is_older ? OP_POD_RESOURCES_DROPPED : OP_POD_RESOURCES_KEPT;
    return 0;
}
