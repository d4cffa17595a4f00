/* Bounds the snapshot cache (host/snapshot_cache.h) in entries, bytes and time, and drops the entries whose
 * CocoonSnapshot or key was deleted. Failures are logged. */
#ifndef VK_PROVIDER_RECOVERY_CACHE_EXPIRY_H
#define VK_PROVIDER_RECOVERY_CACHE_EXPIRY_H

#include "provider/state/context.h"

/* Until cancelled. */
CC_YIELDS void vk_cache_expiry_loop(void *provider);

#endif
