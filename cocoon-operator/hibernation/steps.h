/* The three paths of a pass. The pod was found and its VM is locked, but for the deletion,
 * which sees to both itself. */
#ifndef OP_HIBERNATION_STEPS_H
#define OP_HIBERNATION_STEPS_H

#include "hibernation/announce.h"

CC_YIELDS CC_MUST_USE int op_hibernation_hibernate(struct op_hibernation_pass *pass, struct cc_reconcile_result *ret,
                                                   struct cc_err *err);
CC_YIELDS CC_MUST_USE int op_hibernation_wake(struct op_hibernation_pass *pass, struct cc_reconcile_result *ret,
                                              struct cc_err *err);
CC_YIELDS CC_MUST_USE int op_hibernation_delete(struct op_hibernation_pass *pass, struct cc_reconcile_result *ret,
                                                struct cc_err *err);

#endif
