/* The one estimate of whether the scheduler could put a pod on a virtual Node. Pure. */
#ifndef CC_META_NODE_FIT_H
#define CC_META_NODE_FIT_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "api/node.h"

#define CC_FIT_RESOURCES_MAX 16 /* of a Node; further ones count as absent */

/* Returns the platform that the next snapshot of a pod's guest will need, in the arena. That is `recorded`, the pod's
 * CC_KEY_PLATFORM. If it is NULL or empty, the platform is estimated from the labels of the guest's Node. */
const char *cc_platform_of_guest(const char *recorded, const struct cc_strmap *labels, struct cc_arena *arena);

/* What a pod asks of a Node. It borrows from the pod and the arena. Amounts are those of api/pod_requests.h. */
struct cc_need {
    struct cc_strmap selector;
    const json_t *terms;       /* of the required node affinity; NULL = none */
    const json_t *tolerations; /* NULL = unknown, and then no taint is an obstacle */
    const char *platform;      /* NULL or "" = any */
    struct cc_request {
        const char *resource;
        int64_t amount;
    } *requests;
    size_t request_count;
};
struct cc_need cc_need_of_pod(const json_t *pod, const char *platform, struct cc_arena *arena);
/* Of the pod that will replace `pod`, which does not inherit an affinity to one host. */
struct cc_need cc_need_of_successor(const json_t *pod, const char *platform, struct cc_arena *arena);
/* The operator's cache has neither tolerations nor affinities. */
struct cc_need cc_need_of_cached_pod(const struct cc_pod *pod, const char *platform, struct cc_arena *arena);
/* Replaces the request for one of "pods", "cpu", "memory" and "ephemeral-storage", which every need lists. */
void cc_need_set_request(struct cc_need *need, const char *resource, int64_t amount);

/* A Node and what its guests request. */
struct cc_fit {
    const struct cc_node *node; /* borrowed */
    struct cc_fit_resource {
        const char *name;
        int64_t allocatable, requested;
    } resources[CC_FIT_RESOURCES_MAX];
    size_t resource_count, guest_count;
};
/* The result counts no guests yet. */
void cc_fit_init(struct cc_fit *fit, const struct cc_node *node);
void cc_fit_add_guest(struct cc_fit *fit, const json_t *pod);
void cc_fit_add_cached_guest(struct cc_fit *fit, const struct cc_pod *pod);
void cc_fit_add_need(struct cc_fit *fit, const struct cc_need *need);
/* What the Node's guests leave of a resource; negative if they request more than it has. */
int64_t cc_fit_left(const struct cc_fit *fit, const char *resource);

enum cc_fit_obstacle {
    CC_FIT_LABELS = 1 << 0,    /* the node selector or the affinity does not match */
    CC_FIT_PLATFORM = 1 << 1,  /* the Node cannot resume the guest */
    CC_FIT_TOO_SMALL = 1 << 2, /* the pod would not fit the empty Node */
    CC_FIT_CLOSED = 1 << 3,    /* not Ready, cordoned, out of service or unfit for guests */
    CC_FIT_SHORT = 1 << 4,     /* of memory */
    CC_FIT_TAINTED = 1 << 5,
    CC_FIT_FULL = 1 << 6, /* its guests leave too little; also set for a Node that is too small */
    CC_FIT_UNSUITED = CC_FIT_LABELS | CC_FIT_PLATFORM | CC_FIT_TOO_SMALL,
};
/* Returns all obstacles; 0 = the pod could be scheduled there now. A Node that reports no resources at all is large
 * enough. */
unsigned cc_fit_obstacles(const struct cc_fit *fit, const struct cc_need *need);
/* A resource of which even the empty Node has too little, borrowed from the need; NULL = none. */
const char *cc_fit_shortage(const struct cc_fit *fit, const struct cc_need *need);
/* A static string that completes "the Node ...", for at least one obstacle. */
const char *cc_fit_describe(unsigned obstacles);
/* The Node is not closed, and has the labels and the platform that a cached pod needs. */
bool cc_node_may_serve(const struct cc_node *node, const struct cc_pod *pod, const char *platform);

#endif
