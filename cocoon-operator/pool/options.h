/* What the controllers of pools and claims work with. */
#ifndef OP_POOL_OPTIONS_H
#define OP_POOL_OPTIONS_H

#include "kube/client.h"
#include "kube/event_recorder.h"
#include "kube/watch_cache.h"
#include "store/gate.h"

/* What only the controller of the sets knows: whether the API server forbade its last create of a set's pod, as a full
 * quota does. retry ends that set's backoff. */
struct op_refused_pods {
    CC_NO_YIELD bool (*has)(void *ctx, const struct cc_object *set);
    CC_NO_YIELD void (*retry)(void *ctx, const struct cc_object *set);
    void *ctx; /* NULL = unknown */
};

/* All pointers are borrowed. Handlers are added to the caches, which must not have been started. */
struct op_pool_options {
    const struct cc_kube *kube;
    const struct cc_kube *claim_kube; /* for the requests that a claim waits for; NULL = kube */
    struct cc_cache *sets, *pods, *pools, *claims;
    struct cc_cache *snapshots;
    struct cc_event_recorder *events;
    struct cc_metrics *metrics;
    struct cc_cache *nodes; /* the virtual ones; it need not be synced. NULL = none is cordoned */
    struct op_refused_pods refused_pods;
    const struct op_gate *gate; /* NULL = new guests always start */
};

#endif
