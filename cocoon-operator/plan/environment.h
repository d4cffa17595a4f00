/* The condition EnvironmentDelivered, from what the nodes report on the agents' pods (meta/env_report.h). Pure. */
#ifndef OP_PLAN_ENVIRONMENT_H
#define OP_PLAN_ENVIRONMENT_H

#include "guest/classify.h"

#define OP_CONDITION_ENVIRONMENT "EnvironmentDelivered"
/* Event EnvironmentNotDelivered (Warning, CocoonSet): The condition `EnvironmentDelivered` becomes False, or its cause
 * changes. */
#define OP_EVENT_ENVIRONMENT_NOT_DELIVERED "EnvironmentNotDelivered"

/* Sets the condition in *status, or removes it from a set without env and envFrom. It is False when one running agent
 * lacks its variables, True when all have them, and Unknown while one is starting or none runs. The new list and its
 * texts are in the arena. */
void op_environment_put_condition(const struct cc_cocoonset *set, const struct op_pods *pods, struct cc_wall now,
                                  struct cc_arena *arena, struct cc_cocoonset_status *status);
/* The message for a Warning, borrowed from `after`; NULL unless the condition has become False or has another cause. */
const char *op_environment_warning(const struct cc_cocoonset_status *before, const struct cc_cocoonset_status *after);

#endif
