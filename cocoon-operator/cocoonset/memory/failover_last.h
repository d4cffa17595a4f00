/* Verifies a failover's unread copy (failover_check.h) when its set is deleted, since no node is going to read it. */
#ifndef OP_COCOONSET_MEMORY_FAILOVER_LAST_H
#define OP_COCOONSET_MEMORY_FAILOVER_LAST_H

#include "cocoonset/pass/pass.h"

/* For a set that is being deleted and has no pods, before such a copy becomes :latest. Downloads it. A damaged one gets
 * a kept tag, and the newest intact state replaces it in :hibernate; without one, that tag is deleted. UNAVAILABLE
 * then, so that the next reconcile reads the tag again. */
CC_YIELDS CC_MUST_USE int op_failover_check_last(struct op_pass *pass, const char *vm_name, struct cc_err *err);

#endif
