/* spec.copyOf, spec.fromSnapshot and spec.restore. The status has the phase of each, and every step can be repeated.
 *
 * A rollback hibernates the set, so that no work is done after the state that is kept. It overwrites a tag only while a
 * ready CocoonSnapshot has a copy of that very manifest. */
#ifndef OP_COCOONSET_REQUESTS_RESTORE_H
#define OP_COCOONSET_REQUESTS_RESTORE_H

#include "cocoonset/pass/pass.h"

/* Event SnapshotRestored (Normal, CocoonSet): The snapshot of `spec.restore` or `spec.fromSnapshot` is in place, and
 * the guests resume from it. */
#define OP_EVENT_RESTORED "SnapshotRestored"
/* Event SnapshotRestoreSkipped (Normal, CocoonSet): A rollback was cancelled, or a request does not apply to this
 * set. */
#define OP_EVENT_RESTORE_SKIPPED "SnapshotRestoreSkipped"
/* Event SnapshotRestoreRefused (Warning, CocoonSet): A rollback or fork cannot be carried out, for the reason in the
 * condition `Restored`; or a set from a backup names its former claim. */
#define OP_EVENT_RESTORE_REFUSED "SnapshotRestoreRefused"

/* Before any pod is created. *ret_ends while a new set waits for its snapshot. Guests that exist are never replaced. */
CC_YIELDS CC_MUST_USE int op_step_from_snapshot(struct op_pass *pass, bool *ret_ends, struct cc_err *err);
/* Before the first write of the status, whose absence shows that the set came with its spec.restore. */
CC_YIELDS CC_MUST_USE int op_skip_inherited_restore(struct op_pass *pass, struct cc_err *err);
/* Before the suspend, which hibernates the set for it. *ret_ends when it has begun or ended that suspend. */
CC_YIELDS CC_MUST_USE int op_step_restore(struct op_pass *pass, bool *ret_ends, struct cc_err *err);

#endif
