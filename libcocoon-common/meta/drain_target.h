/* A drain does not say where a guest will resume. The operator guesses that, so that the guest can be copied there
 * while it still runs, and its next pod then prefers that node. Pure. */
#ifndef CC_META_DRAIN_TARGET_H
#define CC_META_DRAIN_TARGET_H

#include "meta/move.h"

/* An annotation on the manifest that an eviction pushes. It names the node that has a draft of the snapshot. It is only
 * a hint, and grants nothing. */
#define CC_ANNOTATION_DRAFTED_ON "cocoonstack.snapshot.drafted-on"

/* The node that CC_KEY_MOVE_TO names on a pod that is being drained, borrowed from the pod. NULL = none. */
const char *cc_pod_drain_target(const struct cc_pod *pod);
/* Returns cc_pod_drain_target for a pod that is being drained, and cc_pod_move_target for any other. */
const char *cc_pod_destination(const struct cc_pod *pod);

#endif
