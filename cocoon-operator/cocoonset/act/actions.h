/* Carries out a decision about a guest that has a pod. */
#ifndef OP_COCOONSET_ACT_ACTIONS_H
#define OP_COCOONSET_ACT_ACTIONS_H

#include "cocoonset/pass/pass.h"
#include "plan/decision.h"

/* Stores the records, then acts. The caller has checked OP_IF_POD_AGREES, and does OP_DO_CREATE and OP_DO_REMOVE
 * itself. Updates guest->tag. view: what the decision rests on. */
CC_YIELDS CC_MUST_USE int op_carry_out(struct op_pass *pass, const struct op_view *view, struct op_guest *guest,
                                       const struct op_decision *next, struct cc_err *err);
/* The event, metric or status message of its notice. */
void op_announce(struct op_pass *pass, const struct op_view *view, const struct op_guest *guest,
                 const struct op_decision *next);

#endif
