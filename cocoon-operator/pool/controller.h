/* The controllers of CocoonPools and CocoonClaims. Each has a queue of its own. */
#ifndef OP_POOL_CONTROLLER_H
#define OP_POOL_CONTROLLER_H

#include "pool/options.h"

struct op_pool;
struct op_pool *op_pool_new(struct cc_loop *loop, const struct op_pool_options *options);
/* Runs the workers until the fiber is cancelled. The caches must be synced. */
CC_YIELDS int op_pool_run(struct op_pool *controller, struct cc_err *err);
/* Reconciles every pool and every claim without a set again, after a change of the gate. */
void op_pool_retry_all(struct op_pool *controller);
/* After the caches have been freed. NULL is fine. */
void op_pool_free(struct op_pool *controller);

#endif
