/* The operator's record, on a virtual Node, that its host is dead. Pure. */
#ifndef CC_META_HOST_LOSS_H
#define CC_META_HOST_LOSS_H

#include "api/node.h"
#include "base/time.h"

/* The outage in which the host was declared dead (cc_node_outage), or one of the two values below. */
#define CC_KEY_HOST_LOST "cocoonstack.io/host-lost"
/* The host has worked despite an out-of-service taint, so that taint says nothing about a later outage. */
#define CC_HOST_LOST_STALE "stale-taint"
/* The taint is gone, but the agent has not yet said whether the host has the only copy of an old VM. */
#define CC_HOST_LOST_RETURNING "awaiting-agent"
/* While the kubelet of a cloud host does not respond: the last renewTime of the agent's Lease. */
#define CC_KEY_HOST_SILENT "cocoonstack.io/host-silent"

/* In both, node may be NULL, which gives false. */
bool cc_node_is_ready(const struct cc_node *node);
/* Ready is Unknown. A Node that says False has a kubelet or agent that runs. */
bool cc_node_is_silent(const struct cc_node *node);
/* Identifies the present outage of a silent Node by its start; "" for any other. Compare it for equality only. */
const char *cc_node_outage(const struct cc_node *node, char buffer[CC_RFC3339_BYTES]);
/* The virtual Node's record is of its present outage. node may be NULL. */
bool cc_node_is_marked_lost(const struct cc_node *node);

#endif
