/* A pod whose VM was never created has nothing to hibernate, and does not hold up a suspend. */
#ifndef OP_COCOONSET_NEVER_CREATED_H
#define OP_COCOONSET_NEVER_CREATED_H

#include "cocoonset/pass.h"

/* True only on evidence: the scheduler has found no node for the pod, or its node failed to fetch the image or clone
 * source; and neither the pod nor the set has a trace of an earlier guest. The caller has yet to make sure that the
 * registry has no snapshot of it. */
bool op_vm_was_never_created(const struct op_pass *pass, const struct cc_pod *pod);
/* Tells the node of such a pod to stop trying, so that the set stays suspended. A node writes to the pod before each
 * attempt, so CONFLICT means that one may be under way. The mark goes with the hibernate request. */
CC_YIELDS CC_MUST_USE int op_defer_boot(struct op_pass *pass, struct op_owned_pod *owned, struct cc_err *err);
/* Takes the mark from a pod that has a trace of a guest after all: the suspend would wait for it for ever. */
CC_YIELDS CC_MUST_USE int op_allow_boot_of_guest(struct op_pass *pass, struct op_owned_pod *owned, struct cc_err *err);

#endif
