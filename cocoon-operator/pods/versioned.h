/* A write that has timed out can take effect later. These name the resourceVersion of their object, so that the API
 * server refuses them once any other write has come first. If it has a newer version of the same object, they are
 * repeated for that one, a few times at most. */
#ifndef OP_PODS_VERSIONED_H
#define OP_PODS_VERSIONED_H

#include "kube/watch_cache.h"

/* As cc_kube_patch_cached. A patch that names a resourceVersion itself is sent once, as it is. A set's annotations
 * are records, so a patch is not repeated over a value other than the known one: that is a CONFLICT. Nor is one
 * that gives a pod the generation of its set repeated over a later generation. */
CC_YIELDS CC_MUST_USE int op_patch_versioned(const struct cc_kube *kube, struct cc_cache *cache,
                                             const struct cc_kube_ref *ref, const struct cc_object_meta *known,
                                             const json_t *patch, struct cc_object **ret, struct cc_err *err);
/* grace_s: -1 = the object's own. CONFLICT with err->uid_mismatch: another object has the name. */
CC_YIELDS CC_MUST_USE int op_delete_versioned(const struct cc_kube *kube, const struct cc_kube_ref *ref,
                                              const struct cc_object_meta *known, int grace_s, struct cc_err *err);

#endif
