/* Which hibernates are followed at once by a resume on another node. Pure. */
#ifndef CC_META_MOVE_H
#define CC_META_MOVE_H

#include "api/pod.h"

/* A node's name, or CC_MOVE_ENDED. That tells a node agent which restarts that a pre-copy may have paused the guest. */
#define CC_KEY_MOVE_TO "vm.cocoonstack.io/move-to"
#define CC_MOVE_ENDED "-"

/* The node for which the pod is asked to hibernate, borrowed from the pod. NULL = none. */
const char *cc_pod_move_target(const struct cc_pod *pod);
/* Only a request to the Eviction API asks it to hibernate, as in a drain. */
bool cc_pod_is_drained(const struct cc_pod *pod);

#endif
