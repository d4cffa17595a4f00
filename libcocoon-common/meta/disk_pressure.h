/* What a node reports when its host's disk is nearly full. */
#ifndef CC_META_DISK_PRESSURE_H
#define CC_META_DISK_PRESSURE_H

/* Not DiskPressure: Kubernetes derives a taint from that, which would keep a hibernated guest's next pod away from the
 * host that has its snapshot. */
#define CC_NODE_CONDITION_DISK_PRESSURE "VMDiskPressure"
/* The reason of a paused guest: in its pod's condition Ready, in an event, and in its set's condition Reconciling. */
#define CC_REASON_DISK_FULL "DiskFull"

#endif
