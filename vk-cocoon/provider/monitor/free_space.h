/* Keeps a reserve on the VMs' file system: for the host's servers, and for saving the memory of every guest at a
 * shutdown. Below the reserve it pauses each guest whose disk keeps growing, and above it all continue. The runtime
 * remembers which guests are paused; entry->space has that for the other modules. */
#ifndef VK_PROVIDER_MONITOR_FREE_SPACE_H
#define VK_PROVIDER_MONITOR_FREE_SPACE_H

#include "provider/state/entry.h"

/* Runs until cancelled. The provider must have options.disk_space. */
CC_YIELDS void vk_free_space_loop(void *provider);

#endif
