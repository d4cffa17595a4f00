/* Virtual Nodes whose agent is too old for this operator (meta/node_support.h). Such a Node gets no pod, and its guests
 * are left as they are until its agent is replaced. Nothing here yields. */
#ifndef OP_PODS_NODE_SUPPORT_H
#define OP_PODS_NODE_SUPPORT_H

#include "api/node.h"
#include "kube/watch_cache.h"

#define OP_TAINT_UNSUPPORTED_AGENT "cocoonstack.io/unsupported-agent"
#define OP_UNSUPPORTED_RECHECK_MS 30000 /* for controllers that do not watch Nodes; their backoff grows to minutes */

/* Whether it is a Node of Cocoon with an unsupported agent. The virtual Nodes of other providers have no pool. node may
 * be NULL. */
bool op_node_is_unsupported(const struct cc_node *node);
/* The same, except for a Node whose host is known to be lost: its guests may fail over. */
bool op_node_is_frozen(const struct cc_node *node);
/* The cause and the remedy, in the arena. */
const char *op_describe_unsupported(const struct cc_node *node, struct cc_arena *arena);
/* UNSUPPORTED if the cache shows that Node as frozen. A NULL cache has no Nodes. */
CC_MUST_USE int op_node_check_support(const struct cc_cache *virtual_nodes, const char *name, struct cc_err *err);

#endif
