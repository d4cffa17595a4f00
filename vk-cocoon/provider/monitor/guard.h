/* Asks the runtime to check a VM (runtime/guard.h) when its hypervisor has allocated too much, when its guest does not
 * respond, and once if an older release has limited the size of its files. The result is entry->space.guard.stop.
 * monitor/pauses.h reports it on the pod, and unpauses a guest that a disk error has stopped. */
#ifndef VK_PROVIDER_MONITOR_GUARD_H
#define VK_PROVIDER_MONITOR_GUARD_H

#include "provider/state/entry.h"

/* Runs until cancelled. The provider must have options.guard. */
CC_YIELDS void vk_guard_loop(void *provider);

#endif
