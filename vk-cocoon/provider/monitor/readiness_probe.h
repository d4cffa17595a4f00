/* Runs the readinessProbe of a pod in a fiber of its own, one probe at a time. The worker never waits for it, and its
 * result, entry->readiness_probe, decides nothing but the pod's Ready condition. */
#ifndef VK_PROVIDER_MONITOR_READINESS_PROBE_H
#define VK_PROVIDER_MONITOR_READINESS_PROBE_H

#include "provider/state/entry.h"

/* Of the whole node. A rate and not a number of slots, which guests that never respond could hold. */
#define VK_EXEC_PROBES_PER_S 20

/* For the worker, after any action: starts, replaces or stops the fiber. Does not yield. */
void vk_readiness_probe_notice(struct vk_entry *entry);

#endif
