/* The end of every reconcile: one that waits or fails leaves a true status too, so that no step has to
 * write one before it returns. */
#ifndef OP_COCOONSET_CONCLUDE_H
#define OP_COCOONSET_CONCLUDE_H

#include "cocoonset/pass/pass.h"
#include "kube/work_queue.h"

#define OP_FAILURE_MESSAGE_HOLD_MS 30000 /* an error message stays in the status at least so long */

/* rc, result, err: what the steps returned. Stores the losses that they noted and writes the status if it is untrue;
 * the error of a failed reconcile goes into the conditions until one succeeds. Returns rc, or, when that is 0, the
 * failure of its own writes, then in err. */
CC_YIELDS CC_MUST_USE int op_conclude(struct op_pass *pass, int rc, const struct cc_reconcile_result *result,
                                      struct cc_err *err);

#endif
