/* Whether the guest of a pod with an idle policy (meta/idle.h) is in use: by a session of the kubelet API, by data
 * on a connection, or by processor time or traffic above the policy's thresholds. What cannot be measured counts as
 * use. The pod is written when the guest becomes idle and when that ends, and never in between.
 *
 * The operator's view may be old, so the node has the last word on a hibernate for idleness.
 *
 * The node samples activity every fifth of `suspendAfter`, but at least every 10 seconds. The thresholds apply to
 * the average between two samples. To tell data from keepalives, pings, ARP, multicast and link-local peers, the
 * node reads the first 96 bytes of the frames on the guest's tap, and stores none. */
#ifndef VK_PROVIDER_MONITOR_ACTIVITY_H
#define VK_PROVIDER_MONITOR_ACTIVITY_H

#include "provider/state/entry.h"

#define VK_SESSION_WAKE_MS 120000

/* For the worker, after each action. Starts the sampling when the pod has a policy. */
void vk_activity_notice(struct vk_entry *entry);
/* True when the pod is to hibernate only if it is idle, and it is not. The operator is told, and the worker gets
 * VK_ON_UPDATE should the guest become idle again first. is_last: the guest is stopped next, so after false, sessions
 * wait until the worker's action has ended. With is_last, the pod's last use is also flushed (monitor/last_use.h). */
bool vk_activity_forbids_hibernate(struct vk_entry *entry, bool is_last);
/* The guest is in use from now until vk_activity_end, which the caller calls in any case. If it is hibernated for
 * idleness, asks for it and waits until it is ready: TIMEOUT after VK_SESSION_WAKE_MS, or CANCELED. */
CC_YIELDS CC_MUST_USE int vk_activity_begin(struct vk_entry *entry, struct cc_err *err);
void vk_activity_end(struct vk_entry *entry);
/* Around a readinessProbe; port is 0 for exec. Processor time and bytes in between are not use, unless the probe timed
 * out, which a busy guest may have caused. */
void vk_activity_begin_probe(struct vk_entry *entry, int port);
void vk_activity_end_probe(struct vk_entry *entry, bool was_in_time);

#endif
