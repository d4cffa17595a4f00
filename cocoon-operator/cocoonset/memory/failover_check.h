/* A node verifies all that it pulls, so a failover usually writes its state to :hibernate without a download. The
 * operator downloads that unread copy only if its pod fails. This needs nothing of the node but its usual report of a
 * failure, and no node can make the operator skip a state that is intact.
 *
 * If the copy is damaged, the failover is taken back, and begins again with a download of each state:
 * 1. The pod is deleted, unless its node has written to it since it failed.
 * 2. The guest's entry becomes that of the lost VM again. The copy's annotation has the fields that were changed.
 * 3. The copy is deleted. The state stays where it was copied from, and is kept when the failover skips it.
 *
 * The result of the download exists only in memory. After a restart between any two steps, a new pod fails in the same
 * way, and the steps are repeated. */
#ifndef OP_COCOONSET_MEMORY_FAILOVER_CHECK_H
#define OP_COCOONSET_MEMORY_FAILOVER_CHECK_H

#include "cocoonset/pass/pass.h"
#include "store/copies.h"

/* The value of OP_ANNOTATION_UNREAD_FOR for a copy of that lost guest, in the arena. NULL if the operator must download
 * the state itself: no pod follows, the failover could not be taken back, or it has been. */
const char *op_failover_describe_unread(struct op_pass *pass, const struct cc_guest_status *guest);
/* What that function has written, as a new reference. NULL unless it is a copy of that VM. */
json_t *op_failover_entry_in(const struct op_stored *copy, const char *vm_id);
/* Step 2, in memory, with such an entry. */
void op_failover_mark_lost(struct op_pass *pass, struct cc_guest_status *guest, const json_t *entry);
/* The steps above, for one guest. It makes no request unless that guest has failed over and has no VM yet. After an
 * error, the guest's pod must not be created. The entries of pass->guests may move in memory. */
CC_YIELDS CC_MUST_USE int op_failover_check(struct op_pass *pass, const char *pod_name, struct cc_err *err);

#endif
