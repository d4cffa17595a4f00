/* Chooses the guests that are to leave a host that is short of memory, and asks the operator to evict their pods. */
#ifndef VK_PROVIDER_MONITOR_MEMORY_VICTIMS_H
#define VK_PROVIDER_MONITOR_MEMORY_VICTIMS_H

#include "provider/host/memory_rule.h"

/* If a chosen guest has not begun to leave, or has not finished its save, within these times, another is chosen. */
#define VK_VICTIM_EVICTION_MS 60000
#define VK_VICTIM_SAVE_MS 600000

/* Chooses the fewest guests that end the shortage, starting with those furthest above their requests, and none without
 * a shortage. A guest within its request is chosen only if no guest is above its request. Each entry->memory must be up
 * to date. Does not yield. */
void vk_memory_choose_victims(struct vk_provider *provider, const struct vk_memory_balance *balance);

#endif
