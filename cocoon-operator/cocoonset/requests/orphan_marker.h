/* `--cascade=orphan` leaves no trace on a set once the garbage collector is done, which may be before any operator has
 * seen it. A set that has pods shows it by their missing owner. One that releases its pods therefore owns a marker, an
 * empty ControllerRevision, which loses its owner in the same way (decision 87). */
#ifndef OP_COCOONSET_REQUESTS_ORPHAN_MARKER_H
#define OP_COCOONSET_REQUESTS_ORPHAN_MARKER_H

#include "cocoonset/pass/pass.h"

/* Creates the marker, once for each set. A refusal, as by a quota, gives a Warning and no error. */
CC_YIELDS CC_MUST_USE int op_orphan_marker_ensure(struct op_pass *pass, struct cc_err *err);
/* Makes no request for a set that has no marker. */
CC_YIELDS CC_MUST_USE int op_orphan_marker_is_orphaned(struct op_pass *pass, bool *ret, struct cc_err *err);

#endif
