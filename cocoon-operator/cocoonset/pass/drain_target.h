/* Chooses the node to which the guest of a drained pod is copied while it still runs (meta/drain_target.h). */
#ifndef OP_COCOONSET_PASS_DRAIN_TARGET_H
#define OP_COCOONSET_PASS_DRAIN_TARGET_H

#include "cocoonset/pass/pass.h"

/* A Node on which the next pod could be scheduled now, in the pass's arena. NULL if the pod is not being drained, no
 * Node qualifies, or a read fails; the guest then moves without a draft. */
CC_YIELDS const char *op_drain_target_choose(struct op_pass *pass, const struct op_owned_pod *owned);

#endif
