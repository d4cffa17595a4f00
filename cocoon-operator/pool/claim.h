/* The reconcile of a CocoonClaim: binds it to one set for ever, and keeps its status. */
#ifndef OP_POOL_CLAIM_H
#define OP_POOL_CLAIM_H

#include "pool/context.h"

/* How long a delete that the garbage collector has decided on may take to arrive. */
#define OP_CLAIM_COLLECTOR_MS 120000

/* A cc_reconcile_fn; ctx is the struct op_pool. */
CC_YIELDS int op_claim_reconcile(void *ctx, const char *key, struct cc_reconcile_result *ret, struct cc_err *err);

#endif
