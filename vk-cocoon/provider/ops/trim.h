/* Before a snapshot, asks the guest to give up the blocks and memory of the files that it has just deleted. */
#ifndef VK_PROVIDER_OPS_TRIM_H
#define VK_PROVIDER_OPS_TRIM_H

#include "provider/state/entry.h"

#define VK_TRIM_MS 10000

/* Only a running guest of a plain image is asked. It may be hostile, hung or of 0.4.0, so this waits for at most
 * VK_TRIM_MS, and a failure only leaves the snapshot larger. */
CC_YIELDS void vk_trim_guest(struct vk_entry *entry);

#endif
