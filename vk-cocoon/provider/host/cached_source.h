/* Finds or imports the snapshot of a fork in the snapshot cache. */
#ifndef VK_PROVIDER_HOST_CACHED_SOURCE_H
#define VK_PROVIDER_HOST_CACHED_SOURCE_H

#include "provider/host/snapshot_cache.h"

struct vk_cached_source {
    struct vk_cached *entry;           /* for vk_cache_release */
    struct vk_snapshot_record *record; /* the caller's */
    bool is_hit;                       /* it was not imported for this pod */
    bool is_fork;                      /* the manifest was copied for a new guest; also set without an entry */
};
/* The caller has checked that vm_name:reference is its pod's. 0 with ret->entry NULL: the cache is of no use for that
 * manifest, so the caller pulls it. An error is that of the registry, the key or the pod's own import. */
CC_YIELDS CC_MUST_USE int vk_cached_source_find(struct vk_provider *provider, const char *namespace,
                                                const char *vm_name, const char *reference,
                                                struct vk_cached_source *ret, struct cc_err *err);

#endif
