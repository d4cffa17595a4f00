/* The main agent on its way to another pod, in the phases Migrating and Waking. Both need a registry. The old pod goes
 * only once its snapshot is durable, and the snapshot only once the new VM runs. Pure. */
#ifndef OP_PLAN_TRANSIT_H
#define OP_PLAN_TRANSIT_H

#include "plan/decision.h"
#include "plan/edit.h"

enum op_wake_state {
    OP_WAKE_PASS_ON,
    OP_WAKE_RESTORE,   /* W0: main missing, the snapshot decides */
    OP_WAKE_RESTORING, /* W1: the restored main comes up */
    OP_WAKE_LIVE,      /* W2: it runs */
    OP_WAKE_CONFIRM,   /* W3: the main may be on its way out, unseen by the cache */
};
/* main: NULL when missing; hint: hibernated-on-node, "" when absent. Gated on phase and hint, never on the policy
 * of today. */
enum op_wake_state op_wake_state_of(const char *phase, const char *hint, const struct cc_pod *main);

/* For a main that has a pod. drift: what the edits of the spec need, apart from a reboot. False: neither applies, and
 * it is treated as any other guest. */
bool op_decide_transit(const struct op_view *view, const struct op_guest *main, enum op_pod_edit edit,
                       struct op_decision *ret);
/* For a main that has none: the phase in which it would be restored; NULL = neither. */
const char *op_transit_phase(const struct op_view *view);

#endif
