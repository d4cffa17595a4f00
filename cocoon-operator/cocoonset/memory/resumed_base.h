/* A hibernate, fork or rollback succeeds even if its write of :base fails. The snapshot that the guest resumes is then
 * its last state outside its host. */
#ifndef OP_COCOONSET_MEMORY_RESUMED_BASE_H
#define OP_COCOONSET_MEMORY_RESUMED_BASE_H

#include "cocoonset/pass/pass.h"

/* Writes the snapshot that the pod has resumed to :base-resumed, unless :base has that state or a later one. A write of
 * :base could replace a newer state that the node uploads meanwhile. The snapshot may be deleted only after this has
 * returned 0. One that is gone, damaged or not in format v3 is skipped, and so is one whose write has failed for ten
 * minutes. */
CC_YIELDS CC_MUST_USE int op_resumed_keep_as_base(struct op_pass *pass, const struct cc_pod *pod, struct cc_err *err);

#endif
