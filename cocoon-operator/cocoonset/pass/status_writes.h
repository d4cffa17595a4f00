/* The writes of a set's status. */
#ifndef OP_COCOONSET_PASS_STATUS_WRITES_H
#define OP_COCOONSET_PASS_STATUS_WRITES_H

#include "cocoonset/pass/pass.h"

/* Computes the status and writes what changed; nothing when the spec was edited meanwhile. phase NULL = derived. */
CC_YIELDS CC_MUST_USE int op_pass_write_status(struct op_pass *pass, const char *phase, struct cc_err *err);
/* Writes pass->guests and these losses, and the reason StateLost if one of pass->new_losses undoes a fork or rollback.
 * CONFLICT when the set has changed since it was read: what a stale cache shows is no ground for a report. Does not end
 * the pass over a new spec. */
CC_YIELDS CC_MUST_USE int op_pass_write_history(struct op_pass *pass, struct cc_loss_status *losses, size_t count,
                                                struct cc_err *err);
/* Merges fields that op_pass_write_status leaves alone. CONFLICT when the set has changed since it was read. The caller
 * ends the reconcile if op_pass_is_overtaken afterwards. */
CC_YIELDS CC_MUST_USE int op_pass_write_fields(struct op_pass *pass, json_t *take_fields, struct cc_err *err);
/* The phase of a set that shall run, for a reconcile that ends before a step has named one. Phases that record an
 * unfinished suspend, wake or migration stay, since the next reconcile resumes by them. NULL = derived. */
const char *op_standing_phase(const struct op_pass *pass);
/* op_guests_drop_former, unless such a slot is postponed: only its entry leads to the guest that its node saves. */
void op_pass_drop_former_guests(struct op_pass *pass);

#endif
