/* One host as a reconcile sees it. */
#ifndef OP_HOSTS_HOST_H
#define OP_HOSTS_HOST_H

#include <jansson.h>
#include <stdbool.h>

#include "api/node.h"
#include "kube/client.h"
#include "kube/event_recorder.h"
#include "kube/watch_cache.h"
#include "obs/metrics.h"

/* A label of the host's Node. The operator watches only Nodes that have it, and virtual ones. */
#define OP_KEY_WATCHED_HOST "cocoonstack.io/has-virtual-node"

/* Event DrainBlocked (Warning, host's Node): A pod cannot be evicted for the drain of its host, or its agent has
 * snapshots to read back or the only copy of a VM's files. It is retried. */
#define OP_EVENT_DRAIN_BLOCKED "DrainBlocked"
/* Event HostGuardNotRunning (Warning, host's Node): A drain would not wait for the VMs: the guard is refused, has
 * ended, or has been Pending for 2 minutes. */
#define OP_EVENT_GUARD_NOT_RUNNING "HostGuardNotRunning"

/* All pointers are borrowed. */
struct op_hosts_options {
    const struct cc_kube *kube;
    struct cc_cache *pods;
    struct cc_event_recorder *events;
    struct cc_metrics *metrics;
    const char *guard_namespace; /* of the guard pods and their PodTemplate; NULL or "" = no guards */
    bool has_registry;
    bool is_autoscaled; /* hosts/placeholder.h; needs guard_namespace */
};

/* The objects are references, released by op_host_done. */
struct op_host {
    const struct op_hosts_options *options;
    struct cc_arena arena;
    const char *name;
    const struct cc_node *node;          /* the host's own */
    struct cc_object_list virtual_nodes; /* that name the host, or that were cordoned for it */
    struct cc_object_list guests;        /* pods on the virtual Nodes that name it */
    const struct cc_pod *guard, *sensor; /* hosts/guard.h; NULL = not in the cache */
    bool lacks_budget;                   /* the guard's; false while that is unknown */
    int64_t requeue_after_ms;            /* 0 = not needed */
    struct op_host_problem {
        const char *reason, *message; /* of an event; NULL = none was found */
    } problem;                        /* why a protection is missing (hosts/report.h) */
    bool is_undecided;                /* a guard is starting, or a request has failed that may succeed next time */
};
void op_host_done(struct op_host *host);

bool op_host_owns(const struct op_host *host, const struct cc_node *virtual_node);
bool op_host_has_virtual_node(const struct op_host *host);
/* One of its virtual Nodes has the annotation. */
bool op_host_announces(const struct op_host *host, const char *key);
/* It has guests, the only copy of a VM's files, or a local snapshot that may be needed to repair the registry's. */
bool op_host_is_in_use(const struct op_host *host);
/* Cordoned, tainted by an autoscaler, or being deleted. */
bool op_node_is_cordoned(const struct cc_node *node);
bool op_node_is_up(const struct cc_node *node); /* Ready, and not out of service */
/* A pod of a virtual Node that has, or may get, a VM or a snapshot there. A terminating pod counts until it is gone. */
bool op_pod_is_guest(const struct cc_pod *pod);
/* The shortest delay that was asked for applies. */
void op_host_requeue(struct op_host *host, int64_t delay_ms);
void op_host_warn(const struct op_host *host, const char *reason, const char *message);

/* Replaces host->node with a live read. NOT_FOUND when there is no such Node. */
CC_YIELDS CC_MUST_USE int op_host_read(struct op_host *host, struct cc_err *err);
/* Sets metadata.<map>.<key> in a merge patch; map is "labels" or "annotations", and a NULL value removes the key. */
void op_node_patch_key(json_t *patch, const char *map, const char *key, const char *value);
/* Sends a merge patch, to which it adds the Node's resourceVersion: CONFLICT if the Node has changed since it was read.
 * An empty patch sends nothing. *node is a reference, and is replaced with the response. */
CC_YIELDS CC_MUST_USE int op_node_patch(const struct cc_kube *kube, const struct cc_node **node, json_t *patch,
                                        struct cc_err *err);
/* Merges one condition into the status of host->node, which is replaced with the response. */
CC_YIELDS CC_MUST_USE int op_host_patch_condition(struct op_host *host, json_t *take_condition, struct cc_err *err);
/* op_node_patch of host->virtual_nodes.items[index]. */
CC_YIELDS CC_MUST_USE int op_host_patch_virtual_node(struct op_host *host, size_t index, json_t *patch,
                                                     struct cc_err *err);

#endif
