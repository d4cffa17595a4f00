/* When each pod's node last reported that its hibernation makes progress (CC_MESSAGE_PROGRESS). Waiting in the node's
 * push queue is no timeout, so a deadline counts from the last report. Only the operator's monotonic clock is read.
 * Held in memory: after a restart the message that a pod has counts as new, once. */
#ifndef OP_PODS_PROGRESS_H
#define OP_PODS_PROGRESS_H

#include <stdint.h>

#include "kube/watch_cache.h"

/* All zero is an empty one. Holds only pods that are asked to hibernate and have reported. */
struct op_progress {
    struct op_progress_entry *entries;
};
/* Follows the pods of that cache. Before cc_cache_start; the cache must be freed before op_progress_done. */
void op_progress_watch(struct op_progress *progress, struct cc_cache *pods);
void op_progress_done(struct op_progress *progress);
/* Milliseconds until limit_ms have passed since the pod's last report; 0 = they have, or it never reported. */
int64_t op_progress_left_ms(const struct op_progress *progress, const char *pod_uid, int64_t limit_ms);

#endif
