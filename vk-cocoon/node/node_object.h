/* The Node object of this daemon as JSON, and the difference to what the API server has. Pure.
 *
 * Only what is ours is written: our conditions, two addresses, capacity and allocatable of our resources, the kubelet
 * port, the versions, our labels, and the annotations that name the host. Everything else on the Node belongs to others
 * and survives. */
#ifndef VK_NODE_NODE_OBJECT_H
#define VK_NODE_NODE_OBJECT_H

#include <jansson.h>
#include <stdbool.h>

#include "base/time.h"
#include "meta/encryption_mode.h"
#include "meta/last_copy.h"
#include "node/capacity.h"

#define VK_NODE_PROBLEM_BYTES 1024
/* How long a new Node whose host cannot run guests stays not Ready without the operator's taint. Well below the 300 s
 * after which pods are evicted from such a Node by default. */
#define VK_NODE_TAINT_WAIT_MS 60000

struct vk_node_condition {
    const char *status, *reason, *message; /* borrowed */
};

/* What the Node says about the host's cocoon CLI. */
struct vk_node_runtime {
    char version[80];                    /* nodeInfo.containerRuntimeVersion; "" = not written */
    char problem[VK_NODE_PROBLEM_BYTES]; /* why the Node is not Ready; "" = none */
    bool is_starting;                    /* not Ready either: the pods of the Node are not reconciled yet */
    struct vk_node_condition hibernate;  /* condition VMHibernateAvailable; status NULL = not written */
    struct vk_node_condition features;   /* condition CLIFeaturesAvailable, likewise */
};

struct vk_node_identity {
    const char *name; /* VK_NODE_NAME */
    const char *ip;   /* InternalIP */
    const char *pool;
    const char *cpu_class;   /* "" = the label is absent */
    const char *provider_id; /* "" = none; written at creation only */
    const char *host_node;   /* VK_HOST_NODE_NAME; NULL or "" = none */
    const char *peer_key;    /* vk_peers_key; NULL = none */
    const char *version;     /* nodeInfo.kubeletVersion */
    int kubelet_port;
    enum cc_encryption_mode encryption;
    const struct vk_node_runtime *runtime; /* borrowed, may change between two writes; NULL = Ready, and no more */
    /* Condition GuestFirewallReady, and a label while the rules are in force. Borrowed likewise; NULL or no status =
     * neither. */
    const struct vk_node_condition *firewall;
    const struct vk_node_condition *host;     /* condition VMHostReady, likewise */
    const struct vk_node_condition *shutdown; /* condition VMShutdownProtected, likewise */
    const bool *has_disk_pressure;            /* condition VMDiskPressure, likewise */
    bool has_memory_pressure;                 /* condition MemoryPressure */
    const bool *adds_credentials;             /* a label, while the firewall has its own; NULL = false */
    /* As in vk_runtime_ops, for the labels of traits. They are left alone while it is unknown. */
    const char *(*platform)(void *ctx);
    void *platform_ctx;
    CC_NO_YIELD enum cc_uncopied (*uncopied)(void *ctx); /* condition VMGuestsUncopied; NULL = not written */
    void *uncopied_ctx;
};

/* The whole object for a POST. New reference. Transition times are `now`. */
json_t *vk_node_build(const struct vk_node_identity *identity, const struct vk_capacity *capacity, struct cc_wall now);

/* A Node may be ours only when it carries label type=virtual-kubelet. */
bool vk_node_is_virtual_kubelet(const json_t *node);

/* Strategic merge patch of nodes/<name>/status that brings `node` (as just read) to what is wanted. Conditions that
 * agree keep the server's lastTransitionTime. Conditions (with a new heartbeat) and whatever else differs go in. NULL
 * when nothing differs, unless heartbeat: then at least the conditions. Carries the uid of `node`, so that another
 * incarnation is never written to. New reference. */
json_t *vk_node_status_patch(const struct vk_node_identity *identity, const struct vk_capacity *capacity,
                             const json_t *node, bool heartbeat, struct cc_wall now);

/* Merge patch of nodes/<name> for our labels (null removes a class that is no longer set), NULL when they are right.
 * Labels are re-asserted by a write of their own. New reference. */
json_t *vk_node_label_patch(const struct vk_node_identity *identity, const json_t *node);

#endif
