/* The read-backs and repairs of store/repairs.h in the reconcile of a set. */
#ifndef OP_COCOONSET_MEMORY_DEFERRED_READ_H
#define OP_COCOONSET_MEMORY_DEFERRED_READ_H

#include "cocoonset/pass/pass.h"
#include "store/repairs.h"

/* op_stored_read_back, and then op_pass_confirm_set: a user may have changed the set during a long download. It is
 * CC_UNAVAILABLE while a repair may come. *ret_is_damaged: none will, which a Warning of that reason says of `subject`.
 */
CC_YIELDS CC_MUST_USE int op_pass_read_back(struct op_pass *pass, const char *vm_name, const char *reason,
                                            const char *subject, struct op_stored *stored, bool *ret_is_damaged,
                                            struct cc_err *err);
/* The same for the manifest with that digest in :hibernate, before a deletion makes it :latest. It is also
 * CC_UNAVAILABLE once after a repair has replaced the tag. */
CC_YIELDS CC_MUST_USE int op_pass_read_back_last(struct op_pass *pass, const char *vm_name, const char *digest,
                                                 bool *ret_is_damaged, struct cc_err *err);

/* Names the damage if the CocoonSnapshot that keeps a replaced or discarded guest waits for a repair; else NULL. Valid
 * until the reconcile ends. */
const char *op_pass_awaited_repair(struct op_pass *pass);
/* Shows that wait in the status, and requests the repair of a snapshot from which a pod has failed to resume. Makes no
 * request unless the guest's last node has pending checks. */
CC_YIELDS void op_step_repairs(struct op_pass *pass);

#endif
