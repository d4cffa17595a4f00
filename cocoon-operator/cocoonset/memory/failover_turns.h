/* A lost host makes hundreds of sets fail over at once. They take turns, so that other sets keep the workers, and their
 * requests are not queued behind those of all failovers. */
#ifndef OP_COCOONSET_MEMORY_FAILOVER_TURNS_H
#define OP_COCOONSET_MEMORY_FAILOVER_TURNS_H

#include "cocoonset/pass/pass.h"
#include "store/copies.h"

#define OP_FAILOVERS_MAX 8
#define OP_FAILOVERS_PER_NAMESPACE_MAX 4
/* Downloads have turns of their own, so that they hold up no failover that needs none. */
#define OP_FAILOVER_READS_MAX 6
#define OP_FAILOVER_READS_PER_NAMESPACE_MAX 3

/* Before the first request of a failover. False: another reconcile follows. The turn ends with the reconcile. */
CC_MUST_USE bool op_failover_take_turn(struct op_pass *pass);
/* At the start of a reconcile, once its pods are listed: a guest of the set is to fail over, and it is not its turn.
 * The reconcile then ends without a request, and another follows. */
CC_MUST_USE bool op_failover_awaits_turn(struct op_pass *pass);
/* Downloads all blobs of a saved state, and then confirms the set, which a user may have changed meanwhile. Damage is
 * cc_snapshot_is_unusable. UNAVAILABLE: among other causes, it is not the set's turn. */
CC_YIELDS CC_MUST_USE int op_failover_read_back(struct op_pass *pass, const char *vm_name, struct op_stored *stored,
                                                struct cc_err *err);

#endif
