/* The state machine of a guest: from its state and what is asked of it to the next action
 * (docs/internals/architecture.md). No I/O, clock or log. */
#ifndef OP_PLAN_DECIDE_H
#define OP_PLAN_DECIDE_H

#include "plan/decision.h"
#include "plan/view.h"

/* Evictions, discards and edits of an unscheduled pod, which do not wait for a rollback or anything else of the spec.
 */
struct op_decision op_decide_urgent(const struct op_view *view, const struct op_guest *guest);
/* Everything else. */
struct op_decision op_decide(const struct op_view *view, const struct op_guest *guest);

#endif
