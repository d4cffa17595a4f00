/* Reads a guest's saved states for its failover: its checkpoints, the CocoonSnapshots that users took, and its base.
 *
 * docs/reference/failures.md#the-state-that-a-guest-resumes has the order of those states. A state from before a cold
 * boot counts too, and older checkpoints come after the snapshot that the VM started from. Only checkpoints count once
 * a user has deleted the pod or an edit has rebuilt it. A state is verified before the guest runs (failover_check.h),
 * and the guest waits while the registry does not respond. A damaged checkpoint becomes a discarded snapshot, and a
 * damaged copy gets a kept tag unless one of its blobs is missing. */
#ifndef OP_COCOONSET_MEMORY_FAILOVER_STATES_H
#define OP_COCOONSET_MEMORY_FAILOVER_STATES_H

#include "cocoonset/memory/saved_bases.h"

/* The end of the mark of a user's CocoonSnapshot, which begins with the lost VM's id. */
#define OP_MARK_USER_CAPTURE "user-capture"

/* Takes the checkpoints from pass->snapshots, and makes no request unless the guest was lost with its host. After an
 * error it is unknown which states there are. */
CC_YIELDS CC_MUST_USE int op_saved_states_read(struct op_pass *pass, const struct cc_guest_status *guest,
                                               struct op_saved_states *ret, struct cc_err *err);
/* Leaves *ret empty if the registry no longer has that state. UNAVAILABLE: the base has changed since it was listed. */
CC_YIELDS CC_MUST_USE int op_saved_state_read_manifest(struct op_pass *pass, const char *vm_name,
                                                       const struct op_saved_state *state, struct op_stored *ret,
                                                       struct cc_err *err);
/* The value of CC_ANNOTATION_COPIED_FROM for a failover's copy of that state, in the arena. */
const char *op_saved_state_mark(struct op_pass *pass, const struct cc_guest_status *guest,
                                const struct op_saved_state *state);
/* The number of that checkpoint if it is the guest's, also from one of its earlier pods; else 0. */
int64_t op_guest_checkpoint_number(const struct cc_guest_status *guest, const struct cc_object *snapshot);

#endif
