/* The CocoonSnapshot controller: docs/contract/10-named-snapshots.md. It alone writes their status, and it alone writes
 * or deletes their tags at the operator. */
#ifndef OP_SNAPSHOT_CONTROLLER_H
#define OP_SNAPSHOT_CONTROLLER_H

#include "snapshot/options.h"

/* *ret false, with a warning in the log: the cluster lacks the CRD, or the operator may not list it. Retries other
 * errors until the fiber is cancelled or its deadline passes. */
CC_YIELDS CC_MUST_USE int op_snapshots_are_served(const struct cc_kube *kube, bool *ret, struct cc_err *err);

struct op_snapshot;
struct op_snapshot *op_snapshot_new(struct cc_loop *loop, const struct op_snapshot_options *options);
/* Runs the workers until the fiber is cancelled. The caches must be synced. */
CC_YIELDS int op_snapshot_run(struct op_snapshot *controller, struct cc_err *err);
void op_snapshot_free(struct op_snapshot *controller); /* NULL is fine */

#endif
