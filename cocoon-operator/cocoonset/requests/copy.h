/* spec.copyOf. Until its spec is complete, such a set has no finalizer, no record and no pod. */
#ifndef OP_COCOONSET_REQUESTS_COPY_H
#define OP_COCOONSET_REQUESTS_COPY_H

#include "api/cocoonsnapshot.h"
#include "cocoonset/pass/pass.h"

/* Writes the spec, which admission checks as it would the user's. INVALID or DENIED if it cannot be derived, or is
 * refused. As after any edit of the spec, the reconcile then ends with CONFLICT. */
CC_YIELDS CC_MUST_USE int op_copy_complete(struct op_pass *pass, const struct cc_cocoonsnapshot *snapshot,
                                           struct cc_err *err);

#endif
