/* A node writes a pod four times for each start or hibernate, and a set has several pods. A reconcile for each of those
 * writes would cost a status write each, so they are collected while any pod of the set is still under way. The last
 * pod that arrives, a failure and a deletion are reconciled at once. Nothing yields. */
#ifndef OP_COCOONSET_BATCHING_H
#define OP_COCOONSET_BATCHING_H

#include "cocoonset/pass/pass.h"

#define OP_BATCH_MS 1000 /* the longest that the status lags behind such a write */

/* Its node has yet to report the state that the pod asks for. Pure. */
bool op_pod_is_under_way(const struct cc_pod *pod);
/* The change is a step on that way, or its end. before NULL = the pod was added. Pure. */
bool op_pod_change_is_progress(const struct cc_pod *before, const struct cc_pod *after);
/* Enqueues a set ("namespace/name") for such a change. */
void op_enqueue_progress(struct op_cocoonset *controller, const char *key);
/* The change gives a claim to a running set or pod, or is the node's report of that. The claim's controller does what
 * is urgent, so the set's reconcile need not compete with a burst of claims. Either object may be NULL. */
bool op_change_is_hand_over(const struct cc_object *before, const struct cc_object *after);

#endif
