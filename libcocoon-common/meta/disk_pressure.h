/* What a node reports when its host's disk is nearly full, or when it has stopped a guest for another cause. */
#ifndef CC_META_DISK_PRESSURE_H
#define CC_META_DISK_PRESSURE_H

/* Not DiskPressure: Kubernetes derives a taint from that, which would keep a hibernated guest's next pod away from the
 * host that has its snapshot. */
#define CC_NODE_CONDITION_DISK_PRESSURE "VMDiskPressure"
/* The reason of a paused guest: in its pod's condition Ready, in an event, and in its set's condition Reconciling.
 * Also of a set whose guest its node cannot clone for lack of space, and of a fork's CocoonSnapshot likewise. */
/* Reason DiskFull (Waiting): The host lacks free space, so it has paused the guest or cannot clone it. */
/* Reason DiskFull (CocoonSnapshot, Pending): A fork's snapshot does not fit on its host, and the node retries. */
#define CC_REASON_DISK_FULL "DiskFull"
/* In CC_KEY_CAPTURE_RESULT, between the tag and the error, if the node has refused the capture for lack of space. */
#define CC_CAPTURE_LACKS_SPACE CC_REASON_DISK_FULL ": "
/* The other reasons of a stopped guest, in its pod's condition Ready and in an event. */
#define CC_REASON_DISK_ERROR "DiskError"
#define CC_REASON_VM_FROZEN "VMFrozen"

#endif
