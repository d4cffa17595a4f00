/* Which guests of a set the gate (store/gate.h) holds back. A pod that resumes a snapshot never asks, and one that
 * replaces a lost or deleted guest always passes. So the gate cannot leave a set without a guest that it has had. */
#ifndef OP_COCOONSET_PASS_NEW_GUESTS_H
#define OP_COCOONSET_PASS_NEW_GUESTS_H

#include "cocoonset/pass/pass.h"

/* By the set's status, which users cannot write. */
bool op_slot_has_had_guest(const struct op_pass *pass, const char *pod_name);
/* True if no new guest may start now; the set's status then says why. The first call of a reconcile may yield. */
CC_YIELDS bool op_new_guest_is_refused(struct op_pass *pass);

#endif
