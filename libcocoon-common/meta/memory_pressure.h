/* What a node reports when its guests have overfilled the host's memory. Pure. */
#ifndef CC_META_MEMORY_PRESSURE_H
#define CC_META_MEMORY_PRESSURE_H

#include "api/node.h"
#include "api/pod.h"

/* Reason MemoryPressure (Waiting): The host lacks memory, so it has paused the guest or cannot start it. */
#define CC_NODE_CONDITION_MEMORY_PRESSURE "MemoryPressure"
/* A NoSchedule taint that the operator keeps on a virtual Node with that condition. Kubernetes derives a taint from it
 * too, but the admission plugin PodTolerationRestriction makes nearly every pod tolerate that one. */
#define CC_KEY_MEMORY_PRESSURE "cocoonstack.io/memory-pressure"
/* The reason that is reported when a guest is paused or not started for lack of memory. It appears in the pod's Ready
 * condition, in an event, and in the set's conditions. */
#define CC_REASON_MEMORY_PRESSURE "MemoryPressure"

/* A node has no right to evict pods, so it sets this pod condition to ask the operator for the eviction. */
#define CC_CONDITION_EVICTION_REQUESTED "VMEvictionRequested"
#define CC_REASON_ABOVE_REQUEST "AboveRequest"
#define CC_REASON_WITHIN_REQUEST "WithinRequest"

bool cc_node_has_memory_pressure(const struct cc_node *node);
bool cc_pod_is_paused_for_memory(const struct cc_pod *pod);
/* The reason of CC_CONDITION_EVICTION_REQUESTED while it is True, borrowed; otherwise NULL. */
const char *cc_pod_eviction_request(const struct cc_pod *pod);
/* Whether the pod's disruption policy allows an eviction for lack of memory. A guest that would be discarded rather
 * than hibernated may be evicted only while it is above its request. */
bool cc_pod_may_be_evicted_for_memory(const struct cc_pod *pod, bool is_above_request);
/* Returns the guest's memory request in bytes, as the scheduler counts it, or 0 if the pod states none. */
int64_t cc_pod_memory_request(const struct cc_pod *pod);

#endif
