/* Removes the virtual Node of a host that is gone. Each one holds a pod subnet, and autoscalers count it as unready. */
#ifndef OP_FLEET_UNUSED_NODE_H
#define OP_FLEET_UNUSED_NODE_H

#include "api/node.h"
#include "kube/client.h"

/* An annotation of a virtual Node. It names the outage (cc_node_outage) during which the operator found that the host's
 * Node was missing and that no guest depended on the virtual Node. The chart's admission policy lets other controllers
 * delete the Node only during that outage. */
#define OP_KEY_UNUSED "cocoonstack.io/unused-in-outage"

/* Sets *ret_use to a static string that says why a guest or its only copy may depend on the Node, or to NULL if the
 * Node is unused. */
CC_YIELDS CC_MUST_USE int op_node_find_use(const struct cc_kube *kube, const struct cc_object *node, bool has_registry,
                                           const char **ret_use, struct cc_err *err);
/* These two fail with CONFLICT if the Node has changed since it was read. An outage of "" removes the mark. */
CC_YIELDS CC_MUST_USE int op_node_mark_unused(const struct cc_kube *kube, const struct cc_object *node,
                                              const char *outage, struct cc_err *err);
CC_YIELDS CC_MUST_USE int op_node_delete(const struct cc_kube *kube, const struct cc_object *node, struct cc_err *err);

#endif
