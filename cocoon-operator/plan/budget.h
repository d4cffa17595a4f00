/* How often a pod is rebuilt: budget, backoff and dead letters. Pure. */
#ifndef OP_PLAN_BUDGET_H
#define OP_PLAN_BUDGET_H

#include "api/pod.h"
#include "meta/records.h"

enum op_rebuild_action {
    OP_REBUILD_NOTHING,      /* healthy, or failed and left to its node */
    OP_REBUILD_LEAVE_PARKED, /* parked at this generation */
    OP_REBUILD_UNPARK,       /* parked at another one: delete with a fresh budget, not counted */
    OP_REBUILD_WAIT,         /* in backoff: wait_ms */
    OP_REBUILD_DELETE,       /* due: counted delete number `count` */
    OP_REBUILD_PARK,         /* budget spent */
};
struct op_rebuild_decision {
    enum op_rebuild_action action;
    int64_t wait_ms; /* WAIT: what remains, > 0 */
    int64_t count;   /* DELETE: deletes including this one */
};
/* entry: of the pod in the history, NULL when it has none. */
struct op_rebuild_decision op_rebuild_decide(const struct cc_pod *pod, bool matches,
                                             const struct cc_rebuild_entry *entry, int64_t generation,
                                             struct cc_wall now);
/* A missing pod of that name may not be created: its entry is parked at this very generation. */
bool op_rebuild_entry_blocks(const struct cc_rebuild_entry *entry, int64_t generation);
/* It has failed and holds no guest. */
bool op_pod_is_to_be_replaced(const struct cc_pod *pod, int64_t generation);

#endif
