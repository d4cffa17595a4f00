/* What a node reports when its guests have overfilled the host's memory. Pure. */
#ifndef CC_META_MEMORY_PRESSURE_H
#define CC_META_MEMORY_PRESSURE_H

#include "api/node.h"
#include "api/pod.h"

/* Kubernetes derives a taint from this, which the pods of sets do not tolerate. */
#define CC_NODE_CONDITION_MEMORY_PRESSURE "MemoryPressure"
/* The reason of a guest that is paused or is not started: in its pod's condition Ready, in an event, and in its set's
 * conditions. */
#define CC_REASON_MEMORY_PRESSURE "MemoryPressure"

/* With this condition of a pod, its node asks the operator to evict it. A node has no right to evict. */
#define CC_CONDITION_EVICTION_REQUESTED "VMEvictionRequested"
#define CC_REASON_ABOVE_REQUEST "AboveRequest"
#define CC_REASON_WITHIN_REQUEST "WithinRequest"

bool cc_node_has_memory_pressure(const struct cc_node *node);
bool cc_pod_is_paused_for_memory(const struct cc_pod *pod);
/* The reason of CC_CONDITION_EVICTION_REQUESTED while it is True, borrowed; otherwise NULL. */
const char *cc_pod_eviction_request(const struct cc_pod *pod);
/* Whether an eviction would hibernate the pod's guest, or discard one that may be discarded for lack of memory. */
bool cc_pod_may_be_evicted_for_memory(const struct cc_pod *pod, bool is_above_request);
/* In bytes, as the scheduler counts it for the guest; 0 if the pod states none. */
int64_t cc_pod_memory_request(const struct cc_pod *pod);

#endif
