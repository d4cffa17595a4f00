/* Which recorded tags the objects of the cluster may still need. `uses` is a JSON object: for each name, the set of
 * namespaces that use it. It is filled from the API server and from undecoded objects, since a cache may lack some. */
#ifndef OP_RETENTION_USES_H
#define OP_RETENTION_USES_H

#include "kube/watch_cache.h"
#include "retention/record.h"
#include "store/copies.h"

/* Lists all objects of a kind: Pods, CocoonSets or CocoonSnapshots. Errors of kube/client.h, or INVALID for an object
 * that is too large to read. */
CC_YIELDS CC_MUST_USE int op_uses_add(json_t *uses, const struct cc_kube *kube, const struct cc_kube_resource *kind,
                                      struct cc_err *err);
/* For the tag of a deleted set: the set exists again, a pod has that VM, or an image names the repository. For any
 * other: an image names that tag or its digest. */
bool op_uses_need(const json_t *uses, const struct op_retention_record *record, const char *readers);
/* Whether that tag or digest is an image of a cached set that stays, for a deletion that cannot list the cluster. */
bool op_is_image_of_a_set(const struct cc_cache *sets, const char *vm_name, const char *tag,
                          const struct op_stored *stored);

#endif
