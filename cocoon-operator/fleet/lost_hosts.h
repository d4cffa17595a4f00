/* Decides which hosts are dead, and records that on their virtual Nodes (meta/host_loss.h). The sets act on the record.
 * Silence alone is never enough: an administrator must have tainted a Node, or a cloud must have deleted the host's.
 * Also deletes the unused virtual Nodes of hosts that are gone.
 *
 * Each out-of-service taint starts only one failover. It becomes stale when the host responds again after a
 * failover, or has responded for ten minutes despite it. A host cannot start a failover of another if the API server
 * has the admission plugin `NodeRestriction`, and its agent's token is bound to it. If a virtual Node is deleted,
 * Kubernetes deletes all its pods, unless the agent registers it again within 40 seconds. If a host's own Node is
 * deleted, no agent runs there until that Node is registered again. With `operator.failOverDeletedHosts`, nothing
 * moves if a host's Node was deleted before the operator saw it as `Unknown`, as can happen after an orderly
 * shutdown. */
#ifndef OP_FLEET_LOST_HOSTS_H
#define OP_FLEET_LOST_HOSTS_H

#include "kube/event_recorder.h"
#include "kube/watch_cache.h"

/* Event HostLost (Warning, virtual Node): A failover of the host's guests has started. */
#define OP_EVENT_HOST_LOST "HostLost"
/* Event HostNodeMissing (Warning, virtual Node): The host's Node is gone, but this Node stays because it may still lead
 * to a guest. */
#define OP_EVENT_HOST_NODE_MISSING "HostNodeMissing"
/* Event StaleOutOfServiceTaint (Warning, virtual Node): The host has responded since it was tainted. Remove the
 * taint. */
#define OP_EVENT_STALE_TAINT "StaleOutOfServiceTaint"

/* Both are on the operator's monotonic clock, and start again with a new leader. */
#define OP_TAINT_STALE_MS 600000  /* of a host that responds despite the taint; a dead one is noticed much sooner */
#define OP_NODE_REMOVAL_MS 120000 /* of a silent virtual Node without a host, which may register again meanwhile */

/* All is borrowed. */
struct op_lost_hosts_options {
    const struct cc_kube *kube;
    struct cc_cache *virtual_nodes, *hosts; /* hosts: their own Nodes; one that it lacks is polled */
    struct cc_event_recorder *events;
    struct cc_metrics *metrics; /* NULL = none */
    bool has_registry;
    bool fails_over_deleted_hosts;
};

struct op_lost_hosts;
/* Adds handlers to both caches, so call it before they start. The options are copied. */
struct op_lost_hosts *op_lost_hosts_new(struct cc_loop *loop, const struct op_lost_hosts_options *options);
/* Reconciles until the calling fiber is cancelled. controller: a struct op_lost_hosts. */
CC_YIELDS int op_lost_hosts_run(void *controller, struct cc_err *err);
/* After both caches have been freed. NULL is fine. */
void op_lost_hosts_free(struct op_lost_hosts *controller);

#endif
