#include "pods/resource_rules.h"

#include <string.h>

#include "aio/fiber.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/guest_size.h"
#include "obs/log.h"

#define POD_RESOURCES_SINCE_MINOR 34

static const struct cc_kube_resource limit_ranges = {
    .api_version = "v1", .kind = "LimitRange", .plural = "limitranges", .namespaced = true};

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
