#include "kube/refusal.h"

#include "aio/fiber.h"
#include "kube/backoff.h"
#include "obs/log.h"

CC_YIELDS static int skip_item(void *ctx CC_UNUSED, const json_t *item CC_UNUSED, struct cc_err *err CC_UNUSED) {
    return 0;
}

CC_YIELDS static int list_no_pods(const struct cc_kube *kube, struct cc_err *err) {
    static const struct cc_kube_resource pods = {
        .api_version = "v1", .kind = "Pod", .plural = "pods", .namespaced = true};
    const struct cc_kube_selection none = {
        .resource = &pods, .namespace = "kube-public", .field_selector = "metadata.name=none"};

    return cc_kube_list(kube, &none, skip_item, NULL, NULL, NULL, err);
}

int cc_kube_await_roles(const struct cc_kube *kube, struct cc_err *err) {
    for (struct cc_kube_backoff backoff = {0};;) {
        struct cc_err cause = {0};

        if (list_no_pods(kube, &cause) == 0)
            return 0;
        if (!cc_fiber_is_canceled())
            cc_log_warn("waiting for the API server", CC_KV("error", cause.msg));
        int rc = cc_sleep_ms(cc_kube_backoff_next(&backoff), NULL);

        if (rc != 0)
            return cc_err_set(err, rc, "wait for the API server: %s", cause.msg);
    }
}
