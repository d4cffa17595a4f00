/* Runs the state machine of plan/decide.h for the guests of a set. An action that fails blocks only the later ones of
 * its own guest, and the first error is returned. */
#ifndef OP_COCOONSET_ACT_CONVERGE_H
#define OP_COCOONSET_ACT_CONVERGE_H

#include "cocoonset/pass/pass.h"
#include "kube/work_queue.h"

/* op_decide_urgent, for terminating pods too. */
CC_YIELDS CC_MUST_USE int op_converge_urgent(struct op_pass *pass, struct cc_err *err);
/* For a suspended set. is_saved: as in struct op_view. */
CC_YIELDS CC_MUST_USE int op_converge_suspended(struct op_pass *pass, bool is_saved, struct cc_reconcile_result *ret,
                                                struct cc_err *err);
/* For a set that is to run. Writes its status, unless a pod has just been created or deleted. */
CC_YIELDS CC_MUST_USE int op_converge(struct op_pass *pass, struct cc_reconcile_result *ret, struct cc_err *err);
/* Names the edits that are not applied in the next status. That may last for ever, so call it after everything else
 * that the set may wait for. */
void op_explain_edits(struct op_pass *pass);

#endif
