/* The operator's writes to the registry that time out, and may take effect within late_write_ms. The set is marked
 * before an unordered one (store/fence.h), so that the next leader waits for it too. */
#ifndef OP_COCOONSET_MEMORY_LATE_WRITES_H
#define OP_COCOONSET_MEMORY_LATE_WRITES_H

#include "cocoonset/pass/pass.h"

/* cc_cache_index of the objects that have the mark. */
CC_NO_YIELD const char *op_index_marked_by_namespace(const struct cc_object *object, struct cc_arena *arena);
/* At the start and the end of each reconcile. */
void op_late_writes_begin(struct op_pass *pass);
CC_YIELDS void op_late_writes_end(struct op_pass *pass);
/* After op_memory_observe, and before any tag is judged. UNAVAILABLE while an unordered write of an earlier reconcile
 * may arrive; then it puts back the tags that the write has removed. */
CC_YIELDS CC_MUST_USE int op_late_writes_await(struct op_pass *pass, struct cc_err *err);
/* A tag that is deleted now may come back. If so, another reconcile is scheduled. */
bool op_late_writes_are_pending(struct op_pass *pass);
/* The same, or an earlier leader may have sent the copy for a fork, a rollback, a failover or a set that was restored
 * from a backup, which leaves no mark. */
bool op_late_copies_are_pending(struct op_pass *pass);

#endif
