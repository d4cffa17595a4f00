/* The field `inputs` of an agent's status: what the names in its spec have meant for its guest. A build is reused only
 * while that stays the same. Pure. */
#ifndef OP_PLAN_INPUTS_H
#define OP_PLAN_INPUTS_H

#include "api/cocoonset.h"
#include "api/pod.h"

/* Both digests are "" unless the pod is Ready and its node has reported all that they cover. They are in the arena. */
struct cc_agent_inputs op_inputs_of(const struct cc_pod *pod, struct cc_arena *arena);

#endif
