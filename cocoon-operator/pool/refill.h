/* The reconcile of a CocoonPool: creates and deletes its unclaimed sets, and keeps its status. */
#ifndef OP_POOL_REFILL_H
#define OP_POOL_REFILL_H

#include "pool/context.h"

/* A cc_reconcile_fn; ctx is the struct op_pool. */
CC_YIELDS int op_pool_reconcile(void *ctx, const char *key, struct cc_reconcile_result *ret, struct cc_err *err);
void op_pool_notes_free(struct op_pool *controller, struct op_pool_notes *notes);

#endif
