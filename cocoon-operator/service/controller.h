/* The controller of spec.service: keeps a set's Service and EndpointSlice, and alone writes status.service. It makes no
 * request until a set has one of those two fields. */
#ifndef OP_SERVICE_CONTROLLER_H
#define OP_SERVICE_CONTROLLER_H

#include "service/reconcile.h"

struct op_service;
struct op_service *op_service_new(struct cc_loop *loop, const struct op_service_options *options);
/* Runs the workers until the fiber is cancelled. The caches must be synced. */
CC_YIELDS int op_service_run(struct op_service *controller, struct cc_err *err);
CC_YIELDS void op_service_free(struct op_service *controller); /* NULL is fine */

#endif
