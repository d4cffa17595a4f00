#include "api/pod_requests.h"

#include "base/json.h"
#include "base/quantity.h"
#include "base/text.h"

int64_t cc_amount_of(const char *resource, const char *quantity) {
    struct cc_quantity parsed;
    if (!quantity || cc_quantity_parse(quantity, &parsed, NULL) != 0 || parsed.negative)
        return 0;
    return cc_text_equal(resource, "cpu") ? cc_quantity_millis(&parsed) : cc_quantity_units(&parsed);
}

int64_t cc_amount_add(int64_t a, int64_t b) {
    return a > INT64_MAX - b ? INT64_MAX : a + b;
}

static int64_t larger(int64_t a, int64_t b) {
    return a > b ? a : b;
}

/* Of a container, a container status, or the spec or status of a pod. */
static int64_t request_of(const json_t *holder, const char *resource) {
    return cc_amount_of(resource, cc_json_text(cc_json_path(holder, "resources", "requests", NULL), resource));
}

static int64_t sum_of(const json_t *holders, const char *resource) {
    int64_t sum = 0;
    for (size_t i = 0; i < json_array_size(holders); i++)
        sum = cc_amount_add(sum, request_of(json_array_get(holders, i), resource));
    return sum;
}

/* An init container runs beside the sidecars that precede it, and the other containers beside all sidecars. */
static int64_t desired(const json_t *spec, const char *resource) {
    int64_t sidecars = 0, peak = request_of(spec, resource);
    const json_t *container;
    size_t i;

    json_array_foreach (cc_json_member(spec, "initContainers"), i, container) {
        int64_t running = cc_amount_add(sidecars, request_of(container, resource));
        peak = larger(peak, running);
        if (cc_text_equal(cc_json_text(container, "restartPolicy"), "Always"))
            sidecars = running;
    }
    return larger(peak, cc_amount_add(sidecars, sum_of(cc_json_member(spec, "containers"), resource)));
}

/* What the kubelet has granted. It differs from the spec during a resize. */
static int64_t granted(const json_t *status, const char *resource) {
    int64_t sum = sum_of(cc_json_member(status, "containerStatuses"), resource);
    const json_t *container;
    size_t i;

    json_array_foreach (cc_json_member(status, "initContainerStatuses"), i, container)
        if (cc_json_path(container, "state", "running", NULL))
            sum = cc_amount_add(sum, request_of(container, resource));
    return sum;
}

/* The spec can then ask for any amount, which the pod will never get. */
static bool is_resize_infeasible(const json_t *status) {
    const json_t *condition;
    size_t i;

    json_array_foreach (cc_json_member(status, "conditions"), i, condition)
        if (cc_text_equal(cc_json_text(condition, "type"), "PodResizePending"))
            return cc_text_equal(cc_json_text(condition, "reason"), "Infeasible");
    return false;
}

int64_t cc_pod_request(const json_t *pod, const char *resource) {
    const json_t *spec = cc_json_member(pod, "spec"), *status = cc_json_member(pod, "status");
    const char *phase = cc_json_text(status, "phase");

    if (cc_text_equal(phase, "Succeeded") || cc_text_equal(phase, "Failed"))
        return 0;
    if (cc_text_equal(resource, "pods"))
        return 1;
    int64_t amount = larger(granted(status, resource), is_resize_infeasible(status) ? 0 : desired(spec, resource));
    return cc_amount_add(amount, cc_amount_of(resource, cc_json_text(cc_json_member(spec, "overhead"), resource)));
}
