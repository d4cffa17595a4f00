/* Tells a set's user that its NetworkPolicies or its spec.egress are not in force. */
#ifndef OP_COCOONSET_PASS_NETWORK_WARNING_H
#define OP_COCOONSET_PASS_NETWORK_WARNING_H

#include "cocoonset/pass/pass.h"

/* Event NetworkPolicyNotEnforced (Warning, CocoonSet): The condition `NetworkPolicyEnforced` becomes False or its cause
 * changes, or a node ignores `spec.egress`. */
#define OP_EVENT_NETWORK_POLICY_NOT_ENFORCED "NetworkPolicyNotEnforced"

/* condition: the set's NetworkPolicyEnforced, which has just been stored with a change. Best effort. */
CC_YIELDS void op_warn_of_network(struct op_pass *pass, const struct cc_condition *condition);

#endif
