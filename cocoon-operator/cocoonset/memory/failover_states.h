/* Reads a guest's saved states for its failover: its checkpoints, the CocoonSnapshots that users took, and its base. */
#ifndef OP_COCOONSET_MEMORY_FAILOVER_STATES_H
#define OP_COCOONSET_MEMORY_FAILOVER_STATES_H

#include "cocoonset/pass/pass.h"
#include "guest/saved_states.h"
#include "store/copies.h"

/* The ends of the marks of a base and of a user's CocoonSnapshot, which begin with the lost VM's id. */
#define OP_MARK_RECORDED_BASE "recorded-base"
#define OP_MARK_USER_CAPTURE "user-capture"

/* All of it is valid until the reconcile ends. */
struct op_saved_states {
    struct op_saved_state *items; /* the newest first */
    size_t count;
};
/* Takes the checkpoints from pass->snapshots, and makes no request unless the guest was lost with its host. After an
 * error it is unknown which states there are. */
CC_YIELDS CC_MUST_USE int op_saved_states_read(struct op_pass *pass, const struct cc_guest_status *guest,
                                               struct op_saved_states *ret, struct cc_err *err);
/* Leaves *ret empty if the registry no longer has that state. UNAVAILABLE: the base has changed since it was listed. */
CC_YIELDS CC_MUST_USE int op_saved_state_read_manifest(struct op_pass *pass, const char *vm_name,
                                                       const struct op_saved_state *state, struct op_stored *ret,
                                                       struct cc_err *err);
/* Reads the base that a failover of that guest would resume, as a snapshot. Leaves *ret empty if there is none. */
CC_YIELDS CC_MUST_USE int op_newest_base_read(struct op_pass *pass, const struct cc_guest_status *guest,
                                              struct op_stored *ret, struct cc_err *err);
/* The value of CC_ANNOTATION_COPIED_FROM for a failover's copy of that state, in the arena. */
const char *op_saved_state_mark(struct op_pass *pass, const struct cc_guest_status *guest,
                                const struct op_saved_state *state);
/* The number of that checkpoint if it is the guest's, also from one of its earlier pods; else 0. */
int64_t op_guest_checkpoint_number(const struct cc_guest_status *guest, const struct cc_object *snapshot);
/* Whether a failover of the pod's running VM would find a state of its guest in :base. Reads no blob. */
CC_YIELDS CC_MUST_USE int op_base_serves_failover(struct op_pass *pass, const struct cc_pod *pod, bool *ret,
                                                  struct cc_err *err);

#endif
