/* Keeps a reserve of memory on a host that its guests have overfilled (host/memory_rule.h). Below the reserve the Node
 * reports MemoryPressure, guests that keep growing are paused, and some are evicted (monitor/memory_victims.h). In case
 * that is too slow, it also sets the order in which the kernel's OOM killer chooses guests. */
#ifndef VK_PROVIDER_MONITOR_FREE_MEMORY_H
#define VK_PROVIDER_MONITOR_FREE_MEMORY_H

#include "provider/state/entry.h"

/* The Node's condition outlasts a shortage, so that the scheduler puts the evicted guests elsewhere. */
#define VK_MEMORY_CONDITION_MS 60000

/* Updates provider->memory and each entry->memory; monitor/pauses.h acts on is_held. Returns the milliseconds in which
 * guests could use up what is above the reserve, or INT64_MAX. Does not yield. */
int64_t vk_free_memory_poll(struct vk_provider *provider);

#endif
