/* Makes waiting guests visible to a node autoscaler. Their own pods select virtual Nodes, which no autoscaler creates.
 *
 * While guests of a node pool are unschedulable, the pool has one placeholder: an idle pod that needs a VM host without
 * a guard (hosts/guard.h). Once scheduled, it keeps that host, and is replaced only when another host of that kind
 * would help (hosts/fit.h). If it moved on as soon as its host had a guest, then one guest that fits no host would keep
 * an empty host ready for every new guest. All state is in the API server.
 *
 * So guests that are too large for any host cause only one new host, which other guests can use. If new hosts cannot
 * run guests at all, only one is added too. If the operator is down and an autoscaler removes a host, a guest that
 * was to start there keeps its snapshot, but its pod stays on the virtual Node until that has the out-of-service
 * taint. */
#ifndef OP_HOSTS_PLACEHOLDER_H
#define OP_HOSTS_PLACEHOLDER_H

#include "hosts/host.h"

/* A label of a PodTemplate in the guard namespace, and of the pod with the same name; its value is the node pool.
 * Users choose the pools of their guests, so one without a template gets no placeholder. */
#define OP_KEY_PLACEHOLDER "cocoonstack.io/placeholder-for"

/* Event ScaleUpStalled (Warning, placeholder pod): The placeholder has had a host for 5 minutes, and the guests that
 * still wait would not fit on another such host. */
#define OP_EVENT_SCALE_UP_STALLED "ScaleUpStalled"

#define OP_PLACEHOLDER_BATCH_MS 3000   /* from a change to the reconcile */
#define OP_PLACEHOLDER_POLL_MS 30000   /* of a placeholder's host, while guests wait */
#define OP_PLACEHOLDER_STALL_MS 300000 /* on a host, before it is reported that guests still wait */

struct op_placeholders;
/* Adds a handler and an index to options->pods, so call it before that cache starts. All arguments are borrowed. */
struct op_placeholders *op_placeholders_new(struct cc_loop *loop, const struct op_hosts_options *options,
                                            struct cc_cache *virtual_nodes);
/* The body of a fiber, for a struct op_placeholders: starts its own caches, and reconciles until it is cancelled. The
 * borrowed caches must be synced. Call it once. */
CC_YIELDS void op_placeholders_run(void *arg);
/* After options->pods has been freed. NULL is fine. */
CC_YIELDS void op_placeholders_free(struct op_placeholders *placeholders);

#endif
