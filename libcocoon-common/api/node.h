/* Node and Lease: what the daemons read of them. */
#ifndef CC_API_NODE_H
#define CC_API_NODE_H

#include "api/pod.h"
#include "kube/object.h"

/* Annotations of a virtual Node: the name of its host's own Node, and the fingerprint of the agent's key for transfers
 * between nodes. */
#define CC_KEY_HOST_NODE "cocoonstack.io/host-node"
#define CC_KEY_PEER_KEY "cocoonstack.io/peer-key"

extern const struct cc_kube_resource cc_node_resource;
extern const struct cc_kube_resource cc_lease_resource;
extern const struct cc_kube_resource cc_event_resource;

struct cc_node_address {
    const char *type, *address;
};
struct cc_taint {
    const char *key, *value, *effect; /* "" when absent */
};
struct cc_node {
    struct cc_object base;
    struct cc_condition *conditions;
    size_t condition_count;
    struct cc_node_address *addresses;
    size_t address_count;
    bool unschedulable;
    bool is_disrupted;      /* by the taint of an autoscaler that is about to drain it, without a cordon */
    bool is_out_of_service; /* by the taint with which an administrator says that it is shut down */
    const char *provider_id, *kubelet_version; /* "" when absent */
    struct cc_taint *taints;
    size_t taint_count;
    struct cc_resource_list allocatable;
};
static inline const struct cc_node *cc_node_of(const struct cc_object *object) {
    return (const struct cc_node *)object;
}
int cc_node_decode(const json_t *json, struct cc_object **ret, struct cc_err *err);
/* The host that a virtual Node names; borrowed. "" if it names none. */
const char *cc_node_host(const struct cc_node *node);

#endif
