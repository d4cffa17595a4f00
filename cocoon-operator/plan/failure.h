/* The condition by which a set tells its clients that waiting is useless. Pure. */
#ifndef OP_PLAN_FAILURE_H
#define OP_PLAN_FAILURE_H

#include "api/cocoonset.h"

/* status: the set's next one, with all its other conditions. */
void op_failure_put_condition(const struct cc_cocoonset *set, struct cc_wall now, struct cc_arena *arena,
                              struct cc_cocoonset_status *status);

#endif
