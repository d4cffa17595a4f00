#include "served.h"

#include "aio/fiber.h"
#include "base/alloc.h"
#include "kube/backoff.h"
#include "obs/log.h"

CC_YIELDS static int ignore_item(void *ctx CC_UNUSED, const json_t *item CC_UNUSED, struct cc_err *err CC_UNUSED) {
    return 0;
}

int op_is_served(const struct cc_kube *kube, const struct cc_kube_resource *resource, const char *features, bool *ret,
                 struct cc_err *err) {
    const struct cc_kube_selection few = {
        .resource = resource, .namespace = "", .field_selector = "metadata.name=none"};
    char *warning cc_cleanup(cc_free_p) =
        cc_xasprintf("%s are off; install the CRD and the rights of the chart, and restart the operator", features);
    struct cc_kube_backoff backoff = {0};
    for (;;) {
        struct cc_err cause = {0};
        *ret = cc_kube_list(kube, &few, ignore_item, NULL, NULL, NULL, &cause) == 0;
        bool is_refused = cause.status == 403 || cause.status == 404;
        if (!*ret && is_refused)
            cc_log_warn(warning, CC_KV("error", cause.msg));
        if (*ret || is_refused)
            return 0;
        int rc = cc_sleep_ms(cc_kube_backoff_next(&backoff), NULL);
        if (rc != 0)
            return cc_err_set(err, rc, "list %ss: %s", resource->kind, cause.msg);
    }
}
