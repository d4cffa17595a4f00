/* What running guests give back when their host is short of space: the snapshot that they have resumed from, and the
 * parts of their bases that they no longer use. No guest is stopped for that. Failures are logged. */
#ifndef VK_PROVIDER_HOST_SPACE_RELIEF_H
#define VK_PROVIDER_HOST_SPACE_RELIEF_H

#include "provider/state/entry.h"

#define VK_RELIEF_INTERVAL_MS 10000 /* at least, between two turns of one guest */

/* Returns how many bytes of its bases the guest still uses, or INT64_MAX when unknown. */
CC_YIELDS int64_t vk_space_relieve(struct vk_entry *entry);
/* The same for one guest whose turn is due. False if there is none. */
CC_YIELDS bool vk_space_relieve_next(struct vk_provider *provider);
/* Until cancelled. Guests take their turns for as long as the host is short. */
CC_YIELDS void vk_space_relief_loop(void *provider);

#endif
