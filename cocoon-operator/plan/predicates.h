/* Which watch events cause a pass. Pure. */
#ifndef OP_PLAN_PREDICATES_H
#define OP_PLAN_PREDICATES_H

#include "api/cocoonset.h"

/* An update of a set: its spec changed (generation), its status changed, its deletion began, our finalizer was
 * removed, op_status_omits_ready changed, or the reclaim record of a running set with spec.idle changed. Other edits of
 * annotations, labels and finalizers, and resyncs, are dropped: each status write of ours causes one more pass and an
 * equal status is not written, so it ends there. */
bool op_set_update_is_relevant(const struct cc_cocoonset *before, const struct cc_cocoonset *after);
/* The same, but for a change of the status or the record alone. */
bool op_set_is_edited(const struct cc_cocoonset *before, const struct cc_cocoonset *after);
/* An update of an owned pod: deletion began, phase changed, readiness flipped, the message of the scheduler or of a
 * failure changed, labels or annotations differ. */
bool op_pod_update_is_relevant(const struct cc_pod *before, const struct cc_pod *after);
/* The name of the CocoonSet that controls the pod; NULL when none does. Borrowed. */
const char *op_pod_set_name(const struct cc_pod *pod);

#endif
