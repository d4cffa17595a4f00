/* A pod that was never scheduled has no VM, and follows every edit of the spec at once (decision 95), whatever its set
 * is waiting for. Its snapshot is not touched: the next pod restores from it. */
#ifndef OP_COCOONSET_UNSCHEDULED_H
#define OP_COCOONSET_UNSCHEDULED_H

#include "cocoonset/pass.h"

/* Deletes such pods that the spec would no longer make as they are. *ret_ends: one was deleted. */
CC_YIELDS CC_MUST_USE int op_step_unscheduled(struct op_pass *pass, bool *ret_ends, struct cc_reconcile_result *ret,
                                              struct cc_err *err);

#endif
