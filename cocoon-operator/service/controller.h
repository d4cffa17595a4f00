/* The controller of spec.service: keeps a set's Service and EndpointSlice, and alone writes status.service. It makes no
 * request until a set has one of those two fields. */
#ifndef OP_SERVICE_CONTROLLER_H
#define OP_SERVICE_CONTROLLER_H

#include "kube/client.h"
#include "kube/event_recorder.h"
#include "kube/watch_cache.h"

/* All pointers are borrowed. */
struct op_service_options {
    const struct cc_kube *kube;
    struct cc_cache *sets, *pods; /* handlers are added here: create before cc_cache_start */
    struct cc_event_recorder *events;
    struct cc_metrics *metrics;
    struct cc_cache_limit cache_limit;
    const char *activator_namespace; /* of its pods and of the ledger; NULL or "" = there is no activator */
};

struct op_service;
struct op_service *op_service_new(struct cc_loop *loop, const struct op_service_options *options);
/* Runs the workers until the fiber is cancelled. The caches must be synced. */
CC_YIELDS int op_service_run(struct op_service *controller, struct cc_err *err);
CC_YIELDS void op_service_free(struct op_service *controller); /* NULL is fine */

#endif
