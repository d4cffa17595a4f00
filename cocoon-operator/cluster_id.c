#include "cluster_id.h"

#include "aio/fiber.h"
#include "base/json.h"
#include "base/text.h"
#include "kube/backoff.h"
#include "obs/log.h"

static const struct cc_kube_resource namespaces = {.api_version = "v1", .kind = "Namespace", .plural = "namespaces"};

static int read_once(const struct cc_kube *kube, struct cc_arena *arena, const char **ret, struct cc_err *err) {
    struct cc_kube_ref ref = {.resource = &namespaces, .name = "kube-system"};
    json_t *namespace cc_cleanup(cc_json_decref_p) = NULL;
    int rc = cc_kube_get(kube, &ref, &namespace, err);
    if (rc != 0)
        return rc;
    const char *uid = cc_json_text(cc_json_member(namespace, "metadata"), "uid");
    if (cc_text_is_empty(uid) || !cc_name_is_label_value(uid))
        return cc_err_set(err, CC_PROTOCOL, "namespace kube-system has no valid UID");
    *ret = cc_arena_strdup(arena, uid);
    return 0;
}

int op_cluster_id_read(const struct cc_kube *kube, struct cc_arena *arena, const char **ret, struct cc_err *err) {
    struct cc_kube_backoff backoff = {0};
    *ret = NULL;
    for (;;) {
        struct cc_err cause = {0};
        if (read_once(kube, arena, ret, &cause) == 0)
            return 0;
        if (!cc_fiber_is_canceled())
            cc_log_warn("reading the cluster id failed, trying again", CC_KV("error", cause.msg));
        int rc = cc_sleep_ms(cc_kube_backoff_next(&backoff), NULL);
        if (rc != 0)
            return cc_err_set(err, rc, "read the cluster id: %s", cause.msg);
    }
}
