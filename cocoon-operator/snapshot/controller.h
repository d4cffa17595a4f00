/* The CocoonSnapshot controller: docs/internals/snapshot-record.md. It alone writes their status, and it alone writes
 * or deletes their tags at the operator. */
#ifndef OP_SNAPSHOT_CONTROLLER_H
#define OP_SNAPSHOT_CONTROLLER_H

#include "snapshot/options.h"

struct op_snapshot;
struct op_snapshot *op_snapshot_new(struct cc_loop *loop, const struct op_snapshot_options *options);
/* Runs the workers until the fiber is cancelled. The caches must be synced. */
CC_YIELDS int op_snapshot_run(struct op_snapshot *controller, struct cc_err *err);
void op_snapshot_free(struct op_snapshot *controller); /* NULL is fine */

#endif
