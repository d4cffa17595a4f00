/* Guests whose pods went away unseen: those of a set from a backup or from the Go operator, and those that were
 * resuming while no operator ran. Each resumes from what exists, and a loss is reported. */
#ifndef OP_COCOONSET_MEMORY_RECOVERY_H
#define OP_COCOONSET_MEMORY_RECOVERY_H

#include "cocoonset/pass/pass.h"

/* Completes the records that another operator left. Before op_losses_observe, which goes by them. */
CC_YIELDS CC_MUST_USE int op_recovery_import(struct op_pass *pass, struct cc_err *err);
/* After op_losses_observe, and before any pod is created. */
CC_YIELDS CC_MUST_USE int op_step_recovery(struct op_pass *pass, struct cc_err *err);

#endif
