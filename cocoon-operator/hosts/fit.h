/* Whether another host like a given one would let a waiting guest start. Pure. */
#ifndef OP_HOSTS_FIT_H
#define OP_HOSTS_FIT_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#define OP_FIT_RESOURCES_MAX 64 /* of a Node; further ones count as absent */

/* A virtual Node and its guests. Amounts are those of api/pod_requests.h. */
struct op_fit {
    const json_t *node; /* borrowed, as are the names */
    struct op_fit_resource {
        const char *name;
        int64_t allocatable, requested;
    } resources[OP_FIT_RESOURCES_MAX];
    size_t resource_count, guest_count;
};

/* Without guests. */
void op_fit_init(struct op_fit *fit, const json_t *node);
void op_fit_add_guest(struct op_fit *fit, const json_t *pod);
/* True if the pod's node selector, required node affinity and requests would fit the Node if it were empty, and the
 * Node's guests leave too little, or it has guests and is cordoned or unfit. An obstacle that is not known here gives
 * false, because the next host may have it too. */
bool op_fit_needs_another_host(const struct op_fit *fit, const json_t *pod);

#endif
