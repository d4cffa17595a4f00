/* What hosts need to run guests: a subnet, an MTU, a certificate, their agent, and a taint while they are not ready. */
#ifndef OP_FLEET_FLEET_H
#define OP_FLEET_FLEET_H

#include "fleet/context.h"

/* Adds a handler to options->virtual_nodes, so call it before that cache starts. The options are copied. */
struct op_fleet *op_fleet_new(struct cc_loop *loop, const struct op_fleet_options *options);
/* Starts its own caches and reconciles until the calling fiber is cancelled. Call it once. */
CC_YIELDS int op_fleet_run(struct op_fleet *fleet, struct cc_err *err);
/* After options->virtual_nodes has been freed. NULL is fine. */
CC_YIELDS void op_fleet_free(struct op_fleet *fleet);

#endif
