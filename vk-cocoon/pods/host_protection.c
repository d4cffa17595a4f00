#include "pods/host_protection.h"

#include "api/node.h"
#include "base/json.h"
#include "meta/host_protection.h"

int vk_host_protection_check(const struct cc_kube *kube, const char *host, struct cc_err *err) {
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_object *node = NULL;
    int rc = cc_kube_get(kube, &(struct cc_kube_ref){.resource = &cc_node_resource, .name = host}, &json, err);
    if (rc == 0)
        rc = cc_node_decode(json, &node, err);
    if (rc != 0)
        return rc;
    if (cc_node_of(node)->is_disrupted || cc_object_is_deleting(&node->meta))
        rc = cc_err_set(err, CC_UNAVAILABLE, "the guest does not start while an autoscaler is removing host %s", host);
    else if (!cc_strmap_has(&node->meta.annotations, CC_KEY_GUARDED) ||
             !cc_strmap_has(&node->meta.annotations, CC_KEY_SCALE_DOWN_DISABLED))
        rc = cc_err_set(err, CC_UNAVAILABLE,
                        "the guest starts once the operator has protected host %s from autoscalers; check that the "
                        "operator runs, and its log",
                        host);
    cc_object_unref(node);
    return rc;
}
