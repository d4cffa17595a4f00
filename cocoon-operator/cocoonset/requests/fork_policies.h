/* Finds the NetworkPolicies that select the source of a snapshot, and not the new set that starts from it. */
#ifndef OP_COCOONSET_REQUESTS_FORK_POLICIES_H
#define OP_COCOONSET_REQUESTS_FORK_POLICIES_H

#include "cocoonset/memory/seed.h"

#define OP_FORK_POLICIES_NAMED_MAX 3

/* Call before the set has pods. If there is such a policy and the spec does not accept that, *ret_missed is a message
 * that is valid until the reconcile ends. Otherwise a set with spec.fork gets status.fork. */
CC_YIELDS CC_MUST_USE int op_fork_check_policies(struct op_pass *pass, const struct op_seeds *seeds,
                                                 const char **ret_missed, struct cc_err *err);

#endif
