/* What the pins of a VM say about its last snapshot, for when its set has no record of it. */
#ifndef OP_STORE_NEWEST_PIN_H
#define OP_STORE_NEWEST_PIN_H

#include "meta/epoch.h"
#include "store/collect.h"

/* *ret all zero: the VM has no pin of that owner with an epoch. The errors are the registry's. */
CC_YIELDS CC_MUST_USE int op_newest_pinned(struct op_collection of, struct cc_arena *arena, struct cc_memory_id *ret,
                                           struct cc_err *err);

#endif
