/* Brings each member of a CocoonSnapshot into its tag: a running guest by a request to its node, one at a time, and a
 * hibernated one by a copy of its :hibernate manifest. The registry alone says whether a member is complete. */
#ifndef OP_SNAPSHOT_CAPTURE_H
#define OP_SNAPSHOT_CAPTURE_H

#include "snapshot/reconcile.h"

/* Writes the status before each write to a pod or to the registry. Leaves the resulting phase in memory. */
CC_YIELDS CC_MUST_USE int op_capture_members(struct op_snapshot_reconcile *reconcile, struct cc_err *err);

#endif
