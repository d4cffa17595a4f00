/* A write whose result the next reconcile sees, however far the watch lags. */
#ifndef CC_KUBE_CACHED_PATCH_H
#define CC_KUBE_CACHED_PATCH_H

#include "kube/client.h"
#include "kube/watch_cache.h"

/* Sends a merge patch and stores the response in the cache. ret may be NULL; on success *ret is a new reference to the
 * patched object. Errors are those of cc_kube_patch and of the resource's decoder. */
CC_YIELDS CC_MUST_USE int cc_kube_patch_cached(const struct cc_kube *kube, struct cc_cache *cache,
                                               const struct cc_kube_ref *ref, const json_t *patch,
                                               struct cc_object **ret, struct cc_err *err);

#endif
