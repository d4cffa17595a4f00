/* What running guests give back when their host is short of space: the snapshot that they have resumed from, and the
 * parts of their bases that they no longer use. No guest is stopped for that. Failures are logged. */
#ifndef VK_PROVIDER_HOST_SPACE_RELIEF_H
#define VK_PROVIDER_HOST_SPACE_RELIEF_H

#include "provider/state/entry.h"

#define VK_RELIEF_INTERVAL_MS 10000 /* the shortest time before a guest's next turn is due */

/* Frees what the guest can give back. Returns how many bytes of its bases it still uses, or INT64_MAX if unknown. */
CC_YIELDS int64_t vk_space_relieve(struct vk_entry *entry);
/* Calls vk_space_relieve for one guest whose turn is due. Returns false if there is none. */
CC_YIELDS bool vk_space_relieve_next(struct vk_provider *provider);
/* Runs until cancelled, and relieves the guests in turn for as long as the host is short of space. */
CC_YIELDS void vk_space_relief_loop(void *provider);

#endif
