/* Annotations of a host's own Node. The operator writes them, and the agent of an autoscaled host waits for both. */
#ifndef CC_META_HOST_PROTECTION_H
#define CC_META_HOST_PROTECTION_H

/* The UID of the guard's PodTemplate. It is present only while the operator has not deleted the host's guard pod. */
#define CC_KEY_GUARDED "cocoonstack.io/guarded-by"
/* The operator removes it before it lists the host's pods to decide whether the guard can go. */
#define CC_KEY_SCALE_DOWN_DISABLED "cluster-autoscaler.kubernetes.io/scale-down-disabled"

#endif
