/* The end of a CocoonSnapshot: its time to live, and its tags. */
#ifndef OP_SNAPSHOT_DELETION_H
#define OP_SNAPSHOT_DELETION_H

#include "snapshot/reconcile.h"

/* For a snapshot that is finished or has a local capture: deletes the object when its time is up, or asks for a
 * reconcile by then. */
CC_YIELDS CC_MUST_USE int op_snapshot_expire(struct op_snapshot_reconcile *reconcile, struct cc_err *err);
/* A checkpoint that has not begun, of a set that is gone or terminating. Its create may have arrived after that set has
 * deleted the others. It holds nothing, so the cache is enough. */
bool op_snapshot_is_stray_checkpoint(const struct op_snapshot_reconcile *reconcile);
/* Deletes the object, in the version that was read: its user may have decided to keep it since. */
CC_YIELDS CC_MUST_USE int op_snapshot_discard(struct op_snapshot_reconcile *reconcile, struct cc_err *err);
/* For a terminating one: withdraws its requests, deletes its tags, and then removes the finalizer. */
CC_YIELDS CC_MUST_USE int op_snapshot_delete(struct op_snapshot_reconcile *reconcile, struct cc_err *err);

#endif
