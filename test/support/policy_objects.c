#include "support/policy_objects.h"

#include "base/assert.h"

const struct cc_object *policy_object(enum cc_inventory_kind kind, const json_t *json) {
    static const struct cc_kube_resource *const resources[CC_INVENTORY_KINDS] = {
        [CC_INVENTORY_POLICY] = &cc_network_policy_resource,
        [CC_INVENTORY_NAMESPACE] = &cc_peer_namespace_resource,
        [CC_INVENTORY_SET] = &cc_peer_set_resource};
    const struct cc_kube_resource *resource = resources[kind] ? resources[kind] : &cc_peer_pod_resource;
    struct cc_object *object = NULL;

    int rc = resource->decode(json, &object, NULL);
    cc_assert(rc == 0);
    return object;
}

const struct cc_object *policy_put(struct cc_inventory *inventory, enum cc_inventory_kind kind, const json_t *json) {
    const struct cc_object *object = policy_object(kind, json);
    cc_inventory_put(inventory, kind, object);
    cc_object_unref(object);
    return object;
}
