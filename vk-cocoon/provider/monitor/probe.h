/* Readiness probes. The result is entry->probe; a guest that is silent is reported to
 * the worker. */
#ifndef VK_PROVIDER_MONITOR_PROBE_H
#define VK_PROVIDER_MONITOR_PROBE_H

#include "provider/state/entry.h"

/* Probes once, then goes on in a fiber until the pod has no VM, or until the next call. While the guest's network rules
 * are being installed, or its post-clone setup is pending, the fiber makes the first probe too. */
CC_YIELDS void vk_probe_start(struct vk_entry *entry);
/* Probes once more unless the guest counts as ready: the last probe may be from before it had its network, and the
 * first may still wait for the network rules. Call it before `ready` is published, so that the status shows the result.
 */
CC_YIELDS void vk_probe_refresh(struct vk_entry *entry);
/* Ends the wait for the next probe, and starts its backoff again. Does not yield. */
void vk_probe_now(struct vk_entry *entry);
/* The guest counts as not ready from now on. */
void vk_probe_stop(struct vk_entry *entry);

#endif
