/* Writes the newest usable state of a lost guest to :hibernate, from which its next pod resumes as usual. */
#ifndef OP_COCOONSET_MEMORY_FAILOVER_RESUME_H
#define OP_COCOONSET_MEMORY_FAILOVER_RESUME_H

#include "cocoonset/pass/pass.h"

/* The copy's copied-from is "<id of the lost VM>/" and the first of these, or "<id of the lost VM>/<UID of the
 * CocoonSnapshot>/" and the second. That of a checkpoint is op_seed_mark's. */
#define OP_MARK_RECORDED_BASE "recorded-base"
#define OP_MARK_USER_CAPTURE "user-capture"

#define OP_EVENT_STATE_DAMAGED "SavedStateDamaged"

/* Stores the loss too. Writes nothing if :hibernate is at least as new, or if the guest is discarded. A damaged state
 * is kept, and the next one is tried. The entries of pass->guests may move in memory. After an error, try again. */
CC_YIELDS CC_MUST_USE int op_failover_resume(struct op_pass *pass, const char *pod_name, struct cc_err *err);

#endif
