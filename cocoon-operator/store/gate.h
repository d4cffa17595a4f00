/* The gate on new guests: it is shut while the registry serves snapshots without a login (oci/exposure.h). The verdict
 * exists only in this process. A NULL gate refuses nothing, and every function but op_gate_run accepts one. */
#ifndef OP_STORE_GATE_H
#define OP_STORE_GATE_H

#include "aio/sync.h"
#include "oci/exposure.h"

#define OP_GATE_MESSAGE "no new guest starts, because " CC_EXPOSURE_CAUSE "; an administrator must " CC_EXPOSURE_REMEDY
#define OP_GATE_CLOSED_REGISTRY_MS 60000 /* between two probes */
#define OP_GATE_RETRY_MS 10000           /* likewise, while the registry is open or the probe unclear */
#define OP_GATE_CONFIRM_MS 2000

enum op_verdict { OP_VERDICT_NONE, OP_VERDICT_UNCLEAR, OP_VERDICT_CLOSED, OP_VERDICT_OPEN };

/* The caller sets the first three members, which are borrowed, and zeroes the rest. */
struct op_gate {
    const struct cc_registry *registry;
    CC_NO_YIELD void (*on_change)(void *ctx); /* of op_gate_refuses */
    void *ctx;
    enum op_verdict verdict;
    struct cc_event has_verdict;
};

/* Probes until the fiber is cancelled. gate: a struct op_gate. */
CC_YIELDS void op_gate_run(void *gate);
/* Waits for the end of the first probe, which takes at most CC_EXPOSURE_PROBE_MS. No controller may run before that,
 * or each restart would let guests through. Errors: CANCELED, TIMEOUT. */
CC_YIELDS CC_MUST_USE int op_gate_await_verdict(struct op_gate *gate, struct cc_err *err);
/* Before a new guest starts: repeats an unclear probe for up to OP_GATE_CONFIRM_MS, since the registry may be back. */
CC_YIELDS void op_gate_confirm(struct op_gate *gate);
bool op_gate_refuses(const struct op_gate *gate);

#endif
