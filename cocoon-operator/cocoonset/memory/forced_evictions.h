/* Without a registry an evicted pod waits until the node of its snapshot is recorded, unless it is deleted by force. */
#ifndef OP_COCOONSET_MEMORY_FORCED_EVICTIONS_H
#define OP_COCOONSET_MEMORY_FORCED_EVICTIONS_H

#include "cocoonset/pass/pass.h"

/* Records such guests, and updates the set's starting pods (pass/starting_pods.h). Sets *ret_store if pass->guests has
 * changed. After an error no pod may be created. */
CC_YIELDS CC_MUST_USE int op_record_forced_evictions(struct op_pass *pass, bool *ret_store, struct cc_err *err);

#endif
