/* A suspended set: its guests are recorded and hibernated, and it is Suspended once every snapshot is confirmed. */
#ifndef OP_COCOONSET_REQUESTS_SUSPEND_H
#define OP_COCOONSET_REQUESTS_SUSPEND_H

#include "cocoonset/pass/pass.h"
#include "kube/work_queue.h"

#define OP_SUSPEND_TIMEOUT_MS 180000

enum op_suspend_clock {
    OP_CLOCK_RESTART, /* write suspending-since */
    OP_CLOCK_RUNNING,
    OP_CLOCK_TIMED_OUT,
};
/* Pure. phase: the set's current one; since: the annotation, "" when absent. */
enum op_suspend_clock op_suspend_clock(const char *phase, const char *since, struct cc_wall now);

CC_YIELDS CC_MUST_USE int op_step_suspend(struct op_pass *pass, struct cc_reconcile_result *ret, struct cc_err *err);
/* Writes the status for a reconcile of a suspended set that ended without one: the deadline runs all the same.
 * failure: why it ended; code CC_OK when it only waits. */
CC_YIELDS CC_MUST_USE int op_suspend_write_stalled(struct op_pass *pass, const struct cc_err *failure,
                                                   struct cc_err *err);

#endif
