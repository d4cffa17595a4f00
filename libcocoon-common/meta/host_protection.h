/* What the operator writes on a host's own Node. The agent of an autoscaled host waits for both annotations. */
#ifndef CC_META_HOST_PROTECTION_H
#define CC_META_HOST_PROTECTION_H

/* The UID of the guard's PodTemplate. It is present only while the operator has not deleted the host's guard pod. */
#define CC_KEY_GUARDED "cocoonstack.io/guarded-by"
/* The operator removes it before it lists the host's pods to decide whether the guard can go. */
#define CC_KEY_SCALE_DOWN_DISABLED "cluster-autoscaler.kubernetes.io/scale-down-disabled"
/* This condition is True while the host's guard pod is not running or a write for the host is refused. At all other
 * times it is absent. */
#define CC_NODE_CONDITION_UNPROTECTED "VMHostUnprotected"

#endif
