/* Keeps new guests off a virtual Node whose host cannot run them (meta/host_fitness.h) or is short of memory
 * (meta/memory_pressure.h), or whose agent is unsupported (pods/node_support.h). */
#ifndef OP_FLEET_TAINT_H
#define OP_FLEET_TAINT_H

#include "api/node.h"
#include "kube/client.h"
#include "kube/event_recorder.h"

/* Whether this change of the Node may need a change of its taints. before: NULL for a Node that is seen first. */
bool op_taint_is_due(const struct cc_node *before, const struct cc_node *after);
/* Reads the Node, and patches it if needed. A Node that gets the taint for its agent also gets a Warning. CONFLICT if
 * it has changed in between. */
CC_YIELDS CC_MUST_USE int op_taint_reconcile(const struct cc_kube *kube, struct cc_event_recorder *events,
                                             const char *name, struct cc_err *err);

#endif
