/* The read-back of store/repairs.h, before a manifest is copied to a CocoonSnapshot's tag. */
#ifndef OP_SNAPSHOT_READ_BACK_H
#define OP_SNAPSHOT_READ_BACK_H

#include "snapshot/reconcile.h"
#include "store/copies.h"

/* *stored is the manifest that is about to be copied for the member. After 0 it may be the node's repair of that
 * manifest instead. While a repair may still come, damage is a transient error. After that it makes a user's snapshot
 * unusable, whereas a replaced or discarded guest is copied as it is, since the rollback may be the user's remedy. */
CC_YIELDS CC_MUST_USE int op_snapshot_read_back(struct op_snapshot_reconcile *reconcile,
                                                const struct cc_snapshot_member *member, struct op_stored *stored,
                                                struct cc_err *err);

#endif
