/* The undo for discards: a snapshot that no VM has resumed is dropped only after a CocoonSnapshot has a copy of it. */
#ifndef OP_COCOONSET_MEMORY_UNDO_H
#define OP_COCOONSET_MEMORY_UNDO_H

#include "cocoonset/memory/keep.h"
#include "guest/source.h"

/* op_keep for that manifest. *ret_note: NULL while that is pending, and a reconcile follows its end; else "; it is kept
 * as ..." with the advice, for the message of a loss, or "" if it cannot be kept or the undo is off. */
CC_YIELDS CC_MUST_USE int op_undo_keep(struct op_pass *pass, const char *pod_name, const char *vm_name,
                                       const struct op_tag *stored, const char **ret_note, struct cc_err *err);
/* The same, with a Warning, for a pin that may be newer than :hibernate. The resume does not wait for the copy, and
 * only a transient error is returned. */
CC_YIELDS CC_MUST_USE int op_undo_keep_displaced(struct op_pass *pass, const char *pod_name, const char *vm_name,
                                                 const struct op_tag *displaced, struct cc_err *err);
/* Begins the retention of the discarded guest with that name (op_keep_name) again. *ret_note names it for a message, or
 * is "". */
CC_YIELDS CC_MUST_USE int op_undo_renew(struct op_pass *pass, const char *pod_name, const char *name,
                                        const char **ret_note, struct cc_err *err);
/* Such a copy is pending, apart from the CocoonSnapshot named `except`, which may be "". */
bool op_undo_is_pending(const struct cc_object_list *snapshots, const char *pod_name, const char *except);
/* Turns a ready checkpoint of a guest that will not resume into a discarded snapshot, or deletes it if the undo is off.
 */
CC_YIELDS CC_MUST_USE int op_undo_keep_checkpoint(struct op_pass *pass, const struct cc_cocoonsnapshot *checkpoint,
                                                  struct cc_err *err);

#endif
