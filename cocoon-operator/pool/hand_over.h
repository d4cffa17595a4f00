/* Finds a set for a claim whose status names none. */
#ifndef OP_POOL_HAND_OVER_H
#define OP_POOL_HAND_OVER_H

#include "pool/claim_state.h"

/* Sets reconcile->set to one that the claim owns: from an earlier attempt, a backup, the pool, or a create. Otherwise
 * the status says why there is none. Errors are those of the API server. */
CC_YIELDS CC_MUST_USE int op_hand_over(struct op_claim_reconcile *reconcile, struct cc_err *err);

#endif
