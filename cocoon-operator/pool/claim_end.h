/* Deletes a claim that has expired, and the sets that a claim must not keep. The garbage collector does the rest. */
#ifndef OP_POOL_CLAIM_END_H
#define OP_POOL_CLAIM_END_H

#include "pool/claim_state.h"

/* *ret_has_ended: the claim has expired or is being deleted, and needs nothing else. Errors are those of the API
 * server. */
CC_YIELDS CC_MUST_USE int op_claim_expire(struct op_claim_reconcile *reconcile, bool *ret_has_ended,
                                          struct cc_err *err);
/* Those of a late write or of another leader, and all of an expired claim that a finalizer keeps. */
CC_YIELDS CC_MUST_USE int op_claim_delete_unwanted_sets(struct op_claim_reconcile *reconcile, struct cc_err *err);
/* Starts spec.lifecycle of a claim from a backup again (api/time_limit.h). *ret_is_outdated: this reconcile has the
 * earlier time and must end; another follows. */
CC_YIELDS CC_MUST_USE int op_claim_restart_limit(struct op_claim_reconcile *reconcile, bool *ret_is_outdated,
                                                 struct cc_err *err);

#endif
