/* The CocoonSet controller. */
#ifndef OP_COCOONSET_CONTROLLER_H
#define OP_COCOONSET_CONTROLLER_H

#include "cocoonset/pass/pass.h"

/* Adds watch handlers with the predicates of plan/predicates.h. */
struct op_cocoonset *op_cocoonset_new(struct cc_loop *loop, const struct op_cocoonset_options *options);
/* Runs the workers until the fiber is cancelled. Caches must be synced. */
CC_YIELDS int op_cocoonset_run(struct op_cocoonset *controller, struct cc_err *err);
void op_cocoonset_free(struct op_cocoonset *controller);
/* The functions of struct op_refused_pods (pool/options.h). */
CC_NO_YIELD bool op_cocoonset_has_refused_pod(void *controller, const struct cc_object *set);
CC_NO_YIELD void op_cocoonset_retry(void *controller, const struct cc_object *set);
/* Reconciles every set again, after a change of the gate. */
void op_cocoonset_retry_all(struct op_cocoonset *controller);

#endif
