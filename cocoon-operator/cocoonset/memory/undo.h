/* The undo for discards: a snapshot that no VM has resumed is dropped only after a CocoonSnapshot has a copy of it. */
#ifndef OP_COCOONSET_MEMORY_UNDO_H
#define OP_COCOONSET_MEMORY_UNDO_H

#include "api/cocoonsnapshot.h"
#include "cocoonset/pass/pass.h"
#include "guest/source.h"

/* Event SnapshotKept (Normal, CocoonSet): A guest that is discarded, for example by an image edit, was kept as a
 * CocoonSnapshot; or a replaced `:latest` has got a kept tag. */
#define OP_EVENT_SNAPSHOT_KEPT "SnapshotKept"
/* Event SnapshotNotKept (Warning, CocoonSet): A discarded guest, an old VM or a resumed snapshot could not be kept
 * intact. A guest is discarded all the same, although a kept tag may have it. An old VM keeps its tag, and the operator
 * retries unless its namespace was deleted. */
#define OP_EVENT_SNAPSHOT_NOT_KEPT "SnapshotNotKept"

/* Has a CocoonSnapshot copy that manifest, or a tag if the object is refused. *ret_note: NULL while that is pending,
 * and a reconcile follows its end; else
 * "; it is kept as ..." for the message of a loss, or "" if it cannot be kept or the undo is off. */
CC_YIELDS CC_MUST_USE int op_undo_keep(struct op_pass *pass, const char *pod_name, const char *vm_name,
                                       const struct op_tag *stored, const char **ret_note, struct cc_err *err);
/* The same, with a Warning, for a pin that may be newer than :hibernate. The resume does not wait for the copy, and
 * only a transient error is returned. */
CC_YIELDS CC_MUST_USE int op_undo_keep_displaced(struct op_pass *pass, const char *pod_name, const char *vm_name,
                                                 const struct op_tag *displaced, struct cc_err *err);
/* Begins the retention of op_undo_keep's copy of that manifest again. *ret_note names it for a message, or is "". */
CC_YIELDS CC_MUST_USE int op_undo_renew(struct op_pass *pass, const char *pod_name, const char *digest,
                                        const char **ret_note, struct cc_err *err);
/* The note of op_undo_keep, followed by op_advice_for_snapshot if a CocoonSnapshot has the guest. */
const char *op_undo_note_with_advice(struct op_pass *pass, const char *pod_name, const struct op_tag *stored,
                                     const char *note);
/* Such a copy is pending. */
bool op_undo_is_pending(const struct cc_object_list *snapshots, const char *pod_name);
/* Turns a ready checkpoint of a guest that will not resume into a discarded snapshot, or deletes it if the undo is off.
 */
CC_YIELDS CC_MUST_USE int op_undo_keep_checkpoint(struct op_pass *pass, const struct cc_cocoonsnapshot *checkpoint,
                                                  struct cc_err *err);

#endif
