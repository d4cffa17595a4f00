/* Warns of NetworkPolicies that select the source of a snapshot, and not the new set that starts from it. */
#ifndef OP_COCOONSET_REQUESTS_FORK_POLICIES_H
#define OP_COCOONSET_REQUESTS_FORK_POLICIES_H

#include "cocoonset/memory/seed.h"

/* Event NetworkPolicyNotInherited (Warning, CocoonSet): A NetworkPolicy selects the snapshot's source and not the new
 * set. */
#define OP_EVENT_POLICY_NOT_INHERITED "NetworkPolicyNotInherited"
#define OP_FORK_POLICIES_NAMED_MAX 3

/* Call before the set has pods. Records the event, and for a set with spec.fork writes status.fork, which clients wait
 * for. The sets of pools and claims are not checked. A refused list is a warning too; other errors are returned. */
CC_YIELDS CC_MUST_USE int op_fork_check_policies(struct op_pass *pass, const struct op_seeds *seeds,
                                                 struct cc_err *err);

#endif
