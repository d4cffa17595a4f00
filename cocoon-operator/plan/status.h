/* The status of a set, computed from its classified pods. Pure. */
#ifndef OP_PLAN_STATUS_H
#define OP_PLAN_STATUS_H

#include "guest/classify.h"

#define OP_PHASE_PENDING "Pending"
#define OP_PHASE_SCALING "Scaling"
#define OP_PHASE_RUNNING "Running"
#define OP_PHASE_SUSPENDING "Suspending"
#define OP_PHASE_SUSPENDED "Suspended"
#define OP_PHASE_WAKING "Waking"
#define OP_PHASE_MIGRATING "Migrating"
#define OP_PHASE_FAILED "Failed"

/* On a set, "true" or "false": overrides what op_status_omits_ready reads from the labels. */
#define OP_KEY_OMIT_READY "cocoonset.cocoonstack.io/omit-ready-when-suspended"

/* Whether the set has no condition Ready while it is Suspended. kstatus takes Ready=False for work in progress, so Helm
 * and Flux would wait forever; the sets that they manage omit it, and all others keep it. */
bool op_status_omits_ready(const struct cc_cocoonset *set);

/* The phase of a set that no flow dictates one for. */
const char *op_derived_phase(const struct cc_cocoonset_status *counts, bool has_main);

/* phase: what the step that ends the pass says, NULL = derived. Conditions start from the present ones of the set, so
 * that those of other types stay; guests and losses are the present ones. Texts are borrowed from the set and the pods,
 * lists and messages live in the arena.
 */
void op_status_compute(const struct cc_cocoonset *set, const struct op_pods *pods, const char *phase,
                       struct cc_wall now, struct cc_arena *arena, struct cc_cocoonset_status *ret);

/* Gives condition Progressing that reason and message. why_not_ready: Reconciling gets them too, as does
 * a Stalled that names no pod, and a Ready that is False names the message. */
void op_status_explain(struct cc_cocoonset_status *status, const char *reason, const char *message, bool why_not_ready,
                       struct cc_arena *arena);

#endif
