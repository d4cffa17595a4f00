/* Records the guests' MTU in the host table, which all hosts follow. A snapshot resumes only with the MTU that it was
 * taken with, so a recorded one changes only while the cluster has no CocoonSet and no CocoonSnapshot. */
#ifndef OP_FLEET_MTU_H
#define OP_FLEET_MTU_H

#include "fleet/context.h"

/* EXISTS, with the remedy, while a change is refused. CONFLICT if the cached table is stale. */
CC_YIELDS CC_MUST_USE int op_mtu_reconcile(const struct op_fleet *fleet, struct cc_err *err);

#endif
