/* The only module that pauses guests and lets them continue. The watchers of the disk (monitor/free_space.h) and of the
 * memory (monitor/free_memory.h) each hold guests, and a guest continues when neither holds it. The runtime remembers
 * which guests are paused; entry->space.stop has that for the other modules. */
#ifndef VK_PROVIDER_MONITOR_PAUSES_H
#define VK_PROVIDER_MONITOR_PAUSES_H

#include "provider/state/entry.h"

/* Polls both watchers until cancelled. The provider must have options.disk_space. */
CC_YIELDS void vk_pauses_loop(void *provider);

#endif
