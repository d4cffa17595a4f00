/* Waits for a registry that throttles. registry_fetch.c repeats a single request within the deadline of its call, and a
 * patient client then repeats the whole call. Only the caller may repeat the write of a manifest, because the check
 * that allowed the write may no longer hold. */
#include "http/retry_after.h"
#include "obs/log.h"
#include "oci/http_registry_internal.h"

int64_t cc_registry_asked_ms(const struct cc_http_response *response) {
    return cc_retry_after_ms(cc_http_header(response, "Retry-After"), cc_http_header(response, "Date"));
}

bool cc_registry_is_throttling(const struct cc_http_response *response) {
    return cc_http_status(response) == 429 || (cc_http_status(response) == 503 && cc_registry_asked_ms(response) > 0);
}

int64_t cc_registry_throttle_ms(const struct cc_http_registry *registry, struct cc_throttle *throttle,
                                int64_t asked_ms) {
    throttle->base_ms = registry->retry_wait_ms;
    if (!registry->is_patient && (throttle->count + 1 >= CC_REGISTRY_ATTEMPTS || asked_ms > 2 * throttle->base_ms))
        return 0;
    int64_t ms = cc_throttle_next_ms(throttle, asked_ms);
    if (ms > 0 && throttle->count == 1)
        cc_log_warn("the registry is throttling requests, waiting", CC_KV("registry", registry->host));
    return ms;
}

bool cc_registry_repeats_call(const struct cc_http_registry *registry, struct cc_throttle *throttle, int *rc,
                              struct cc_err *err) {
    bool is_repeated = *rc == CC_THROTTLED && registry->is_patient;
    int64_t ms = is_repeated ? cc_registry_throttle_ms(registry, throttle, err->retry_after_ms) : 0;
    if (ms > 0)
        *rc = cc_throttle_sleep(ms, err);
    return ms > 0 && *rc == 0;
}
