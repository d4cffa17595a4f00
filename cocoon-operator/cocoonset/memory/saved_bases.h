/* Reads a guest's bases as saved states: its pre-copy or periodic copy, and the snapshot that its VM started from. */
#ifndef OP_COCOONSET_MEMORY_SAVED_BASES_H
#define OP_COCOONSET_MEMORY_SAVED_BASES_H

#include "cocoonset/pass/pass.h"
#include "guest/saved_states.h"
#include "store/copies.h"

/* The end of the mark of a base, which begins with the lost VM's id. */
#define OP_MARK_RECORDED_BASE "recorded-base"

/* All of it is valid until the reconcile ends. */
struct op_saved_states {
    struct op_saved_state *items; /* the newest first */
    size_t count;
};
/* Reads that base as a snapshot, and leaves *ret empty unless the set owns one. */
CC_YIELDS CC_MUST_USE int op_saved_base_read(struct op_pass *pass, const char *vm_name, const char *tag,
                                             struct op_stored *ret, struct cc_err *err);
/* Appends up to two states, for which the caller provides the room. Does not sort them. */
CC_YIELDS CC_MUST_USE int op_saved_bases_add(struct op_pass *pass, const struct cc_guest_status *guest,
                                             struct op_saved_states *states, struct cc_err *err);
/* For a state of the kind OP_STATE_BASE. UNAVAILABLE: the base has changed since it was listed. */
CC_YIELDS CC_MUST_USE int op_saved_base_read_manifest(struct op_pass *pass, const char *vm_name,
                                                      const struct op_saved_state *state, struct op_stored *ret,
                                                      struct cc_err *err);
/* Reads the base that a failover of that guest would resume, as a snapshot. Leaves *ret empty if there is none. */
CC_YIELDS CC_MUST_USE int op_newest_base_read(struct op_pass *pass, const struct cc_guest_status *guest,
                                              struct op_stored *ret, struct cc_err *err);
/* The value of CC_ANNOTATION_COPIED_FROM for a failover's copy of that guest's base, in the arena. */
const char *op_saved_base_mark(struct op_pass *pass, const struct cc_guest_status *guest);
/* Whether a failover of the pod's running VM would find a state of its guest in :base. Reads no blob. */
CC_YIELDS CC_MUST_USE int op_base_serves_failover(struct op_pass *pass, const struct cc_pod *pod, bool *ret,
                                                  struct cc_err *err);

#endif
