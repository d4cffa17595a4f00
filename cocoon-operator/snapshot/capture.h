/* Brings each member of a CocoonSnapshot into its tag: a running guest by a request to its node, one at a time, and a
 * hibernated one by a copy of its :hibernate manifest. The registry alone says whether a member is complete.
 *
 * If a guest hibernates during its capture, or a write times out, the snapshot takes up to two minutes longer to
 * become ready or to be deleted. A set with a macOS guest cannot be captured as a whole, but its other pods can be
 * captured singly. */
#ifndef OP_SNAPSHOT_CAPTURE_H
#define OP_SNAPSHOT_CAPTURE_H

#include "snapshot/reconcile.h"

/* Writes the status before each write to a pod or to the registry. Leaves the resulting phase in memory. */
CC_YIELDS CC_MUST_USE int op_capture_members(struct op_snapshot_reconcile *reconcile, struct cc_err *err);

#endif
