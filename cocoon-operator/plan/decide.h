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

/* Why the pod stays although an edit of *ret_field needs a new one; NULL = nothing keeps it. */
const char *op_edit_obstacle(const struct op_view *view, const struct op_owned_pod *owned, const char **ret_field);

/* The pod is a main whose size was edited, and no other edit needs a new VM. */
bool op_has_size_edit(const struct cc_cocoonset *set, const struct op_owned_pod *owned);
/* Whether the pod may have a VM, whose files a rebuild would lose. */
bool op_pod_keeps_guest_for_reboot(const struct cc_pod *pod);
/* Whether the pod has a size edit that only a reboot may apply. */
bool op_keeps_old_size(const struct op_view *view, const struct op_owned_pod *owned);

#endif
