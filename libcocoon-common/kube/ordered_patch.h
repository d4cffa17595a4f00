/* Patches of one object that cannot take effect out of order. A proxy can deliver a patch that has timed out after
 * later ones, also after its sender has restarted. So each patch names the resourceVersion that it follows, and the API
 * server refuses it once the object has changed. */
#ifndef CC_KUBE_ORDERED_PATCH_H
#define CC_KUBE_ORDERED_PATCH_H

#include "kube/client.h"

/* After so many conflicts in a row the patch fails as UNAVAILABLE. Without a version it could arrive late. */
#define CC_ORDERED_PATCH_CONFLICTS 5

/* One writer's knowledge of one object name. Zeroed = nothing is known. */
struct cc_patch_order {
    char version[32]; /* the newest resourceVersion seen */
    bool is_fenced;   /* no earlier patch can take effect any more */
};

struct cc_ordered_patch {
    struct cc_kube_ref ref;
    enum cc_patch_type type; /* MERGE or STRATEGIC */
    const json_t *body;      /* borrowed; has metadata.uid */
    /* A patch that changes nothing leaves the version valid for an earlier one. This annotation is then changed in a
     * second request, unless the order is fenced. NULL = never. */
    const char *fence_key;
};

/* Takes note of a version from a watch or a read. One that is older than the known one is ignored. */
void cc_patch_order_observe(struct cc_patch_order *order, const char *version);
/* As cc_kube_patch, one call at a time for each order. The body is not conditional on what others have written: after
 * a conflict, and when no version is known, the version is read and the same body is sent. */
CC_YIELDS CC_MUST_USE int cc_kube_patch_in_order(const struct cc_kube *kube, struct cc_patch_order *order,
                                                 const struct cc_ordered_patch *patch, json_t **ret,
                                                 struct cc_err *err);

#endif
