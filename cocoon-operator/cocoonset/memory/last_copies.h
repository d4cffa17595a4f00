/* The base of a guest that is removed although its node has not saved it, as when its host is dead. That base is its
 * last state outside the host, and the next guest's upload or the set's deletion would remove it. */
#ifndef OP_COCOONSET_MEMORY_LAST_COPIES_H
#define OP_COCOONSET_MEMORY_LAST_COPIES_H

#include "cocoonset/pass/pass.h"
#include "store/copies.h"

/* Copies that base to the tag, with OP_ANNOTATION_DISCARDED_BY. *ret is the copy, for op_stored_done. It stays empty
 * if the guest has no base, or the registry has lost a blob of it. */
CC_YIELDS CC_MUST_USE int op_last_copy_keep_discarded(struct op_pass *pass, const struct cc_guest_status *guest,
                                                      const char *tag, struct op_stored *ret, struct cc_err *err);
/* For a set that is being deleted, and whose policy keeps that guest. Unless :latest has it, the base gets a kept tag,
 * which a Warning names. */
CC_YIELDS CC_MUST_USE int op_last_copy_keep_for_policy(struct op_pass *pass, const struct cc_guest_status *guest,
                                                       struct cc_err *err);

#endif
