/* How a host says that it cannot run guests. */
#ifndef CC_META_HOST_FITNESS_H
#define CC_META_HOST_FITNESS_H

/* A condition of a virtual Node, written by its agent. */
#define CC_NODE_CONDITION_HOST_READY "VMHostReady"
/* A NoSchedule taint that the operator keeps on the Node while that is False. Static toolboxes tolerate it. */
#define CC_KEY_HOST_NOT_READY "cocoonstack.io/vm-host-not-ready"
/* In the CNI directory of a host that the chart prepares: why its network is not set up. Absent when it is. */
#define CC_NETWORK_PROBLEM_FILE "cocoon-host.problem"

#endif
