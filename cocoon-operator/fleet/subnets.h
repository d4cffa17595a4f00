/* Writes the host table (policy/host_table.h). A host keeps its subnet, also after its Node is deleted, until another
 * host needs one and none is unused. A subnet in which a guest has an address never goes to another host. */
#ifndef OP_FLEET_SUBNETS_H
#define OP_FLEET_SUBNETS_H

#include "api/node.h"
#include "fleet/context.h"
#include "policy/host_table.h"

/* The first InternalIP that is IPv4, in host byte order; 0 = none. */
uint32_t op_node_address(const struct cc_node *node);
/* labels: KEY=VALUE,... */
bool op_node_has_labels(const struct cc_object *node, const char *labels);
/* CONFLICT if the cached table is stale. LIMIT, after the write, if a host is left without a subnet. */
CC_YIELDS CC_MUST_USE int op_subnets_reconcile(const struct op_fleet *fleet, struct cc_err *err);

#endif
