/* Keeps the label CC_KEY_KEEP_AGENT on each VM host, and after a request for its removal until that can go ahead.
 * Without an agent, a reboot of the host would cost its guests their memory. */
#ifndef OP_FLEET_KEEP_AGENT_H
#define OP_FLEET_KEEP_AGENT_H

#include "fleet/context.h"
#include "meta/keys.h"

#define OP_REMOVAL_SELECTOR CC_KEY_APP_NAME "=cocoon-removal"

/* The pods of that DaemonSet, for a cache. */
extern const struct cc_kube_resource op_removal_resource;
/* The Node of such a pod; borrowed, and "" until it is scheduled. */
const char *op_removal_node(const struct cc_object *pod);

/* CONFLICT if the cached Node is stale. */
CC_YIELDS CC_MUST_USE int op_keep_agent_reconcile(const struct op_fleet *fleet, const char *name, struct cc_err *err);

#endif
