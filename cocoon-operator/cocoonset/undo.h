/* The undo for discards: a snapshot that no VM has resumed is dropped only after a CocoonSnapshot has a copy of it. */
#ifndef OP_COCOONSET_UNDO_H
#define OP_COCOONSET_UNDO_H

#include "cocoonset/snapshots.h"

#define OP_EVENT_SNAPSHOT_KEPT "SnapshotKept"
#define OP_EVENT_SNAPSHOT_NOT_KEPT "SnapshotNotKept"

/* *ret_is_done: the pod's :hibernate tag may be dropped. It is kept, cannot be kept, or the undo is off. Otherwise a
 * reconcile follows when the CocoonSnapshot is finished. Safe from concurrent creates. */
CC_YIELDS CC_MUST_USE int op_undo_keep_tag(struct op_pass *pass, const char *pod_name, const char *vm_name,
                                           bool *ret_is_done, struct cc_err *err);
/* Turns a ready checkpoint of a guest that will not resume into a discarded snapshot, or deletes it if the undo is off.
 */
CC_YIELDS CC_MUST_USE int op_undo_keep_checkpoint(struct op_pass *pass, const struct cc_cocoonsnapshot *checkpoint,
                                                  struct cc_err *err);
/* "; it is kept as CocoonSnapshot NAME" for the message of a loss, or "". */
const char *op_undo_note(struct op_pass *pass, const char *pod_name);

#endif
