/* Finds or imports the snapshot of a fork in the snapshot cache. */
#ifndef VK_PROVIDER_HOST_CACHED_SOURCE_H
#define VK_PROVIDER_HOST_CACHED_SOURCE_H

#include "provider/host/wake_source.h"

/* The caller has checked that vm_name:reference is its pod's. 0 with ret->cached NULL: the cache is of no use for that
 * manifest, so the caller pulls it. An error is that of the registry, the key or the pod's own import. */
CC_YIELDS CC_MUST_USE int vk_cached_source_find(struct vk_provider *provider, const char *namespace,
                                                const char *vm_name, const char *reference, struct vk_wake_source *ret,
                                                struct cc_err *err);

#endif
