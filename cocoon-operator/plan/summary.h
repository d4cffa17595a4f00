/* The status.summary of a set. Pure. */
#ifndef OP_PLAN_SUMMARY_H
#define OP_PLAN_SUMMARY_H

#include "guest/classify.h"

/* The size and the last use that the set's status has outlast its pods. Strings are in the arena. */
struct cc_summary op_summary_compute(const struct cc_cocoonset *set, const struct op_pods *pods,
                                     struct cc_arena *arena);

#endif
