/* The target of a move or drain downloads the guest's base and its image, while the guest still runs on its old node.
 * The base becomes a draft (snapshots/drafts.h). Where it cannot, the target of a move caches its packs.
 * A request names only a pod. The API server says whether that pod moves here, and the response has no content. */
#ifndef VK_SNAPSHOTS_PREFETCH_H
#define VK_SNAPSHOTS_PREFETCH_H

#include "snapshots/snapshots.h"

/* Returns when that node has finished. */
CC_YIELDS CC_MUST_USE int vk_prefetch_ask(struct vk_snapshots *snapshots, const char *node_name,
                                          const struct vk_prefetch_request *request, struct cc_err *err);
/* The request is untrusted. Fetches for one pod at a time, and without a draft at most half of the cache's size.
 * INVALID: it is malformed. DENIED: no such pod moves to this node, it could not be scheduled here, or its VM has no
 * base of its own. LIMIT: the disk is full. For a drained pod, any reason against a draft is an error. */
CC_YIELDS CC_MUST_USE int vk_prefetch_serve(struct vk_snapshots *snapshots, const struct cc_kube *kube,
                                            const struct vk_prefetch_request *request, struct cc_err *err);

#endif
