/* The UIDs by which a namespace owns snapshots (meta/snapshot_owner.h). The cache is NULL if the operator may not list
 * namespaces; snapshots then go by name.
 *
 * These belong to a namespace's name, and not to its UID: golden snapshots, the snapshots of 0.6.0, of the Go
 * daemons and of pods without a set, images that were loaded before any namespace had the name, and a name in
 * `share-snapshots`, for the snapshots that were pushed before that namespace existed. */
#ifndef OP_STORE_NAMESPACES_H
#define OP_STORE_NAMESPACES_H

#include "kube/watch_cache.h"

/* cc_namespace_uids of the cached namespace, in the arena; "" if the cache lacks it. */
const char *op_namespace_uids(const struct cc_cache *namespaces, const char *name, struct cc_arena *arena);
/* Checks that the cache does not hold an earlier namespace of that name. Call it before the first step for a new object
 * (is_new). It makes a request in that case, and whenever the cache lacks the name. It returns UNAVAILABLE while the
 * cache differs from the API server. A success covers every object that was seen before the request. */
CC_YIELDS CC_MUST_USE int op_namespace_confirm(const struct cc_kube *kube, const struct cc_cache *namespaces,
                                               const char *name, bool is_new, struct cc_err *err);

#endif
