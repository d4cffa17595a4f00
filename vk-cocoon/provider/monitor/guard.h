/* Has the runtime check a VM (runtime/guard.h) when its hypervisor has allocated too much, when its guest is silent,
 * and once if an older release has limited its files. The result is entry->space.guard.stop. The watcher of free space
 * reports that on the pod, and retries a guest that an error has stopped (monitor/free_space.h). */
#ifndef VK_PROVIDER_MONITOR_GUARD_H
#define VK_PROVIDER_MONITOR_GUARD_H

#include "provider/state/entry.h"

/* Runs until cancelled. The provider must have options.guard. */
CC_YIELDS void vk_guard_loop(void *provider);

#endif
