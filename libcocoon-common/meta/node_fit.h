/* Whether the scheduler could put a pod on a virtual Node, as far as the two objects and the Node's pods show. Pure. */
#ifndef CC_META_NODE_FIT_H
#define CC_META_NODE_FIT_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "api/node.h"

#define CC_FIT_RESOURCES_MAX 64 /* of a Node; further ones count as absent */

bool cc_node_selector_matches(const struct cc_strmap *selector, const struct cc_strmap *labels);
/* The Node is Ready, not cordoned and fit for guests, matches the pod's node selector, and has that platform. */
bool cc_node_may_serve(const struct cc_node *node, const struct cc_pod *pod, const char *platform);
/* Returns the platform that the next snapshot of a pod's guest will need, in the arena. That is `recorded`, the pod's
 * CC_KEY_PLATFORM. If it is NULL or empty, the platform is estimated from the labels of the guest's Node. */
const char *cc_platform_of_guest(const char *recorded, const struct cc_strmap *labels, struct cc_arena *arena);

/* A Node and its guests. Amounts are those of api/pod_requests.h. */
struct cc_fit {
    const json_t *node; /* borrowed, as are the names */
    struct cc_fit_resource {
        const char *name;
        int64_t allocatable, requested;
    } resources[CC_FIT_RESOURCES_MAX];
    size_t resource_count, guest_count;
};
/* Reads the Node's allocatable resources. The result counts no guests yet. */
void cc_fit_init(struct cc_fit *fit, const json_t *node);
void cc_fit_add_guest(struct cc_fit *fit, const json_t *pod);
/* The pod's node selector, required node affinity and requests would fit the Node if it were empty. */
bool cc_fit_suits(const struct cc_fit *fit, const json_t *pod);
/* The Node's guests leave enough for the pod's requests. */
bool cc_fit_has_capacity(const struct cc_fit *fit, const json_t *pod);
/* Checks whether the pod that will replace `pod` could be scheduled to the Node, by all tests above and by its taints.
 * The new pod does not inherit an affinity to one host. Returns the obstacle, a static string that completes "the Node
 * ...", or NULL if there is none. */
const char *cc_fit_obstacle_for_successor(const struct cc_fit *fit, const json_t *pod, const char *platform);

#endif
