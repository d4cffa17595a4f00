/* Chooses the guests that are to leave a host that is short of memory, and asks the operator to evict their pods.
 *
 * A macOS guest that may not be discarded is never chosen, and neither is a pod that no set has created. An orphaned
 * pod can be chosen. No guest is evicted to free memory for one that waits, even if the waiting guest would be within
 * its request. A guest above its request that cannot be saved keeps its host short. Neighbours within their requests
 * are not evicted, but below half of the reserve they stay paused once they have grown. If the kernel must kill, the
 * programs that unpack images or proxy requests go first, with an `oom_score_adj` of 1000. On an overfilled host, the
 * guest that is furthest above its request goes next, as a Burstable pod does. Other guests have the value that
 * vk-cocoon was started with, which is -997 with the chart, and vk-cocoon goes last. */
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
