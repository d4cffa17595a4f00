/* Which VMs a CocoonSnapshot consists of. That is decided once, and stored before anything is captured. */
#ifndef OP_SNAPSHOT_MEMBERS_H
#define OP_SNAPSHOT_MEMBERS_H

#include "snapshot/reconcile.h"

/* Fills the members, tag and set name of the status, in memory. Otherwise there are no members, and the phase and the
 * condition say why. */
CC_YIELDS CC_MUST_USE int op_members_resolve(struct op_snapshot_reconcile *reconcile, struct cc_err *err);
/* Writes the annotation from which a restored copy of the object finds the complete members. Does nothing for the
 * operator's own snapshots. CONFLICT when the object has changed since it was read. */
CC_YIELDS CC_MUST_USE int op_members_record(struct op_snapshot_reconcile *reconcile, struct cc_err *err);

#endif
