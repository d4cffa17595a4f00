/* The CocoonHibernation controller. */
#ifndef OP_HIBERNATION_CONTROLLER_H
#define OP_HIBERNATION_CONTROLLER_H

#include "hibernation/options.h"

/* cc_cache_index: "namespace/pod" of spec.podRef. */
CC_NO_YIELD const char *op_hibernation_index_by_pod(const struct cc_object *object, struct cc_arena *arena);

struct op_hibernation;
/* Adds the watch handlers. */
struct op_hibernation *op_hibernation_new(struct cc_loop *loop, const struct op_hibernation_options *options);
/* Runs the workers until the fiber is cancelled. Caches must be synced. */
CC_YIELDS int op_hibernation_run(struct op_hibernation *controller, struct cc_err *err);
/* One pass for "namespace/name", for tests. */
CC_YIELDS CC_MUST_USE int op_hibernation_reconcile(struct op_hibernation *controller, const char *key,
                                                   struct cc_reconcile_result *ret, struct cc_err *err);
void op_hibernation_free(struct op_hibernation *controller); /* NULL is fine */

#endif
