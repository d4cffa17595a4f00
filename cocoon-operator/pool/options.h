/* What the controllers of pools and claims work with. */
#ifndef OP_POOL_OPTIONS_H
#define OP_POOL_OPTIONS_H

#include "kube/client.h"
#include "kube/event_recorder.h"
#include "kube/watch_cache.h"

/* All pointers are borrowed. Handlers are added to the caches, which must not have been started. */
struct op_pool_options {
    const struct cc_kube *kube;
    const struct cc_kube *claim_kube; /* for the requests that a claim waits for; NULL = kube */
    struct cc_cache *sets, *pods, *pools, *claims;
    struct cc_cache *snapshots; /* NULL = the cluster has none */
    struct cc_event_recorder *events;
    struct cc_metrics *metrics;
};

#endif
