/* Removes the virtual Node of a host that is gone. Each one holds a pod subnet, and autoscalers count it as unready. */
#ifndef OP_FLEET_UNUSED_NODE_H
#define OP_FLEET_UNUSED_NODE_H

#include "api/node.h"
#include "kube/client.h"

/* Deletes that version of the Node, or fails with CONFLICT. A Node that may lead to a guest's only copy stays, and
 * *ret_use, which is otherwise NULL, is then a static string that says why. */
CC_YIELDS CC_MUST_USE int op_node_delete_if_unused(const struct cc_kube *kube, const struct cc_object *node,
                                                   bool has_registry, const char **ret_use, struct cc_err *err);

#endif
