/* Writes the newest usable state of a lost guest to :hibernate, from which its next pod resumes as usual. */
#ifndef OP_COCOONSET_MEMORY_FAILOVER_RESUME_H
#define OP_COCOONSET_MEMORY_FAILOVER_RESUME_H

#include "cocoonset/pass/pass.h"
#include "store/copies.h"

/* Event SavedStateDamaged (Warning, CocoonSet): A failover skips a state that has a damaged or missing blob. */
#define OP_EVENT_STATE_DAMAGED "SavedStateDamaged"

/* Stores the loss too. Writes nothing if :hibernate is intact and at least as new, or if the guest is discarded. A
 * damaged state is kept, and the next one is tried. The entries of pass->guests may move in memory. After an error, try
 * again. */
CC_YIELDS CC_MUST_USE int op_failover_resume(struct op_pass *pass, const char *pod_name, struct cc_err *err);
/* The same while :hibernate has a damaged copy of one of the states, which the caller has kept. Each other state is
 * read before it replaces that copy. If none is intact, the tag is unchanged. */
CC_YIELDS CC_MUST_USE int op_failover_replace(struct op_pass *pass, const char *pod_name,
                                              const struct op_stored *damaged, struct cc_err *err);

#endif
