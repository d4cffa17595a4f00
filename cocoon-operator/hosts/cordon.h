/* Cordons the virtual Nodes of a host while that is cordoned or out of service.
 *
 * A virtual Node that a user had cordoned first is not uncordoned with its host. The taints of both autoscalers, and a
 * deletion timestamp on the host's Node, count as a cordon. */
#ifndef OP_HOSTS_CORDON_H
#define OP_HOSTS_CORDON_H

#include "hosts/host.h"

/* An annotation of a virtual Node: the host for which the operator cordoned it. Other cordons are never undone. */
#define OP_KEY_CORDONED_FOR "cocoonstack.io/cordoned-for-host"

/* host->node may be NULL: a Node that is missing says nothing, so only virtual Nodes that no longer name it change. */
CC_YIELDS CC_MUST_USE int op_cordon_reconcile(struct op_host *host, struct cc_err *err);

#endif
