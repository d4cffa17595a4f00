/* The read-back of store/repairs.h in the reconcile of a set. */
#ifndef OP_COCOONSET_MEMORY_DEFERRED_READ_H
#define OP_COCOONSET_MEMORY_DEFERRED_READ_H

#include "cocoonset/pass/pass.h"
#include "store/repairs.h"

/* op_stored_read_back, and then op_pass_confirm_set: a user may have changed the set during a long download. */
CC_YIELDS CC_MUST_USE int op_pass_read_back(struct op_pass *pass, const char *vm_name,
                                            const struct op_repair_watch *watch, struct op_stored *stored,
                                            struct cc_err *err);

#endif
