/* spec.idle and spec.lifecycle. The operator never writes the spec: it stores why it suspends the set in
 * status.suspendReason, and the suspend and resume steps follow that as they follow spec.suspend. */
#ifndef OP_COCOONSET_REQUESTS_IDLE_H
#define OP_COCOONSET_REQUESTS_IDLE_H

#include "cocoonset/pass/pass.h"

/* Event SuspendedWhenIdle (Normal, CocoonSet): The set is being suspended because it is idle. */
#define OP_EVENT_IDLE_SUSPEND "SuspendedWhenIdle"
/* Event ResumedFromIdle (Normal, CocoonSet): A set that was suspended for idleness begins to resume. */
#define OP_EVENT_IDLE_WAKE "ResumedFromIdle"
/* Event Expired (Normal, CocoonSet): The set has reached the end of its `spec.lifecycle`. */
#define OP_EVENT_EXPIRED "Expired"

/* *ret_ends: the set has expired with shutdownPolicy Delete. Comes before the steps that wait for a snapshot, which may
 * never exist. */
CC_YIELDS CC_MUST_USE int op_step_delete_expired(struct op_pass *pass, bool *ret_ends, struct cc_err *err);
/* *ret_ends: it has begun or ended a suspend, or the suspend has to wait for the set's Service. Makes
 * no request while nothing changes. */
CC_YIELDS CC_MUST_USE int op_step_idle(struct op_pass *pass, bool *ret_ends, struct cc_err *err);

#endif
