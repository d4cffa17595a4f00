/* Whether an expiry may delete its set. 0.2.0 ignored some valid times, and an upgrade must not delete the sets that
 * have outlived them. So the policy for such a time is decided when it is first seen, and stored in status.expiry. */
#ifndef OP_COCOONSET_REQUESTS_EXPIRY_POLICY_H
#define OP_COCOONSET_REQUESTS_EXPIRY_POLICY_H

#include "cocoonset/pass/pass.h"

/* Event DeletionWithheld (Warning, CocoonSet): An expiry only suspends the set, although its policy is `Delete`. */
#define OP_EVENT_DELETION_WITHHELD "DeletionWithheld"

/* Call it before the reconcile writes observedGeneration. Warns while Suspend replaces Delete. Errors are those of the
 * status write; other times cost no request. */
CC_YIELDS CC_MUST_USE int op_expiry_decide(struct op_pass *pass, struct cc_err *err);
/* Starts the time limits of a set from a backup again (api/time_limit.h). Such a set has records of guests and no
 * status, so this must succeed before any other write of the status. Other sets cost no request. */
CC_YIELDS CC_MUST_USE int op_expiry_restart_if_restored(struct op_pass *pass, struct cc_err *err);
/* False: the expiry suspends the set. */
bool op_expiry_deletes(const struct cc_cocoonset *set);

#endif
