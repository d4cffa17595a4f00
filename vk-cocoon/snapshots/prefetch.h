/* The target of a move downloads the guest's base and its image, while the guest still runs on its old node.
 * A request names only a pod. The API server says whether that pod moves here, and the response has no content. */
#ifndef VK_SNAPSHOTS_PREFETCH_H
#define VK_SNAPSHOTS_PREFETCH_H

#include "snapshots/snapshots.h"

/* Returns when that node has finished. */
CC_YIELDS CC_MUST_USE int vk_prefetch_ask(struct vk_snapshots *snapshots, const char *node_name,
                                          const struct vk_prefetch_request *request, struct cc_err *err);
/* The request is untrusted. Fetches for one pod at a time, and at most half of the cache's size for each. INVALID: it
 * is malformed. DENIED: no such pod moves to this node, or its VM has no base of its own. LIMIT: the disk is full. */
CC_YIELDS CC_MUST_USE int vk_prefetch_serve(struct vk_snapshots *snapshots, const struct cc_kube *kube,
                                            const struct vk_prefetch_request *request, struct cc_err *err);

#endif
