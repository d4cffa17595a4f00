/* Whether a set can be handed out, whether its claim is ready, and why not. Pure. */
#ifndef OP_POOL_HEALTH_H
#define OP_POOL_HEALTH_H

#include "api/cocoonset.h"

/* From best to worst. */
enum op_health_state {
    OP_HEALTH_READY,
    OP_HEALTH_LEAVING, /* an unclaimed set that has to leave its host, and is cheaper to replace than to move */
    OP_HEALTH_WAITING,
    OP_HEALTH_PROBING,
    OP_HEALTH_BLOCKED,
    OP_HEALTH_FAILED,
};
struct op_health {
    enum op_health_state state;
    const char *reason, *message; /* for a claim's condition; static or in the arena */
};

/* pod: the set's main pod, or NULL. An unclaimed set that has failed is replaced. */
struct op_health op_warm_health(const struct cc_cocoonset *set, const struct cc_pod *pod, struct cc_arena *arena);
struct op_health op_claimed_health(const struct cc_cocoonset *set, const struct cc_pod *pod, struct cc_arena *arena);

#endif
