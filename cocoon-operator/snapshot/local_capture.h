/* A snapshot with spec.allowLocalCapture: its node keeps the capture for forks on that host, and uploads it only when
 * the status asks for that. Once status.localCapture is set, the source is never captured again. */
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
