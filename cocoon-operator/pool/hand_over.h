/* Finds a set for a claim whose status names none.
 *
 * If the request that assigns a guest times out, and takes effect after the claim has got another, the claim's
 * command starts in both guests. No client uses the surplus guest, and the operator deletes it. Other hosts may
 * apply a claim's labels to their network rules a moment after it is Ready. When a claim takes a warm set, its
 * sub-agents and toolboxes may be isolated a moment after the claim is Ready. */
#ifndef OP_POOL_HAND_OVER_H
#define OP_POOL_HAND_OVER_H

#include "pool/claim_state.h"

/* Sets reconcile->set to one that the claim owns: from an earlier attempt, a backup, the pool, or a create. Otherwise
 * the status says why there is none. Errors are those of the API server. */
CC_YIELDS CC_MUST_USE int op_hand_over(struct op_claim_reconcile *reconcile, struct cc_err *err);

#endif
