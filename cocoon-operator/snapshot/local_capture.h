/* A snapshot with spec.allowLocalCapture: its node keeps the capture for forks on that host, and uploads it only when
 * the status asks for that. Once status.localCapture is set, the source is never captured again.
 *
 * A capture is uploaded, and its snapshot becomes Ready, if a fork cannot run on its node, is pinned to another, or
 * is still suspended when the capture is 30 seconds old. It is also uploaded if the snapshot is deleted or expires
 * while a fork has begun and does not run yet, or if a set is rolled back to it. A snapshot is uploaded before it is
 * used, as without `allowLocalCapture`, if its source is hibernated or has several VMs. The same applies when the
 * node is cordoned, or has 64 captures, or 16 of that namespace. A fork's first upload reuses what its source has in
 * the registry, and each fork uploads its own copy of the rest. The read-back of a snapshot for forks is deferred.
 * If the registry has damaged a reused blob, forks on other nodes cannot start until the node has repaired the
 * snapshot, and those that were created before the repair have to be created again. A repair changes the manifest,
 * so that `status.members[].digest` is outdated. */
#ifndef OP_SNAPSHOT_LOCAL_CAPTURE_H
#define OP_SNAPSHOT_LOCAL_CAPTURE_H

#include "snapshot/reconcile.h"

#define OP_LOCAL_CAPTURE_KEEP_S 600 /* after which it is uploaded, so that no user can fill a host with captures */
#define OP_LOCAL_CAPTURE_ABSENCE_MS 60000 /* for which its Node may not list it, as when that is registered again */

/* For the only member, while `pod` can be captured. Requests the local capture, or records it once the node lists it.
 * *ret_is_local false: the snapshot has to be uploaded before it is used. */
CC_YIELDS CC_MUST_USE int op_local_capture_request(struct op_snapshot_reconcile *reconcile, const struct cc_pod *pod,
                                                   bool *ret_is_local, struct cc_err *err);

enum op_local_state { OP_LOCAL_KEPT, OP_LOCAL_UPLOADED, OP_LOCAL_LOST };
/* With status.localCapture: reads its Node, and asks for the upload when that is due, in memory. *ret_why says how a
 * capture was lost, in the arena; its upload may have ended before that. */
CC_YIELDS CC_MUST_USE int op_local_capture_follow(struct op_snapshot_reconcile *reconcile, enum op_local_state *ret,
                                                  const char **ret_why, struct cc_err *err);

#endif
