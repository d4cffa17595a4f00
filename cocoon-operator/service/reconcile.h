/* One reconcile of a set's Service. */
#ifndef OP_SERVICE_RECONCILE_H
#define OP_SERVICE_RECONCILE_H

#include "kube/event_recorder.h"
#include "kube/work_queue.h"
#include "service/holding_ports.h"

/* Event ServiceFailed (Warning, CocoonSet): The Service, its EndpointSlice or a port of the activator cannot be
 * provided: the name is taken, a right is missing, or the ports are used up. It is retried every minute. */
#define OP_EVENT_SERVICE_FAILED "ServiceFailed"
/* No watch reports that a right was granted, or that somebody else's Service is gone. */
#define OP_SERVICE_RETRY_MS 60000

/* All pointers are borrowed. */
struct op_service_options {
    const struct cc_kube *kube;
    struct cc_cache *sets, *pods; /* handlers are added here: create before cc_cache_start */
    struct cc_event_recorder *events;
    struct cc_metrics *metrics;
    struct cc_cache_limit cache_limit;
    const char *activator_namespace; /* of its pods and of the ledger; NULL or "" = there is no activator */
};

struct op_service_context {
    struct op_service_options options;
    struct cc_cache *services, *slices;
    struct cc_cache *activators; /* NULL = there is no activator */
    struct op_holding_ports ports;
};

/* key: of the set, which may be gone. What the API server refuses goes into the set's status; other errors of
 * kube/client.h are returned. */
CC_YIELDS CC_MUST_USE int op_service_reconcile(struct op_service_context *context, const char *key,
                                               struct cc_reconcile_result *ret, struct cc_err *err);

#endif
