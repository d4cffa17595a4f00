/* Keeps the `:latest` of a deleted set as a CocoonSnapshot of the kind `deleted`, for the time of the undo. Users can
 * find and fork that without access to the registry, and a later set of that name cannot overwrite it.
 *
 * Both steps are idempotent. While *ret_is_done is false the deletion waits, and a reconcile follows. */
#ifndef OP_COCOONSET_MEMORY_DELETED_SET_H
#define OP_COCOONSET_MEMORY_DELETED_SET_H

#include "cocoonset/memory/garbage.h"

/* Before the deletion overwrites any `:latest`: keeps those that an earlier set of this name has left, counted from
 * this deletion. If the CocoonSnapshot is refused or fails, each gets a kept tag. One that a node has
 * replaced already is taken from cc_earlier_latest_tag, and that tag is then deleted. */
CC_YIELDS CC_MUST_USE int op_keep_earlier_latest(struct op_pass *pass, bool *ret_is_done, struct cc_err *err);
/* When the set's own `:latest` tags are final. It is done once the snapshot has recorded the set's spec. A refusal
 * costs only the CocoonSnapshot, since the tags stay. */
CC_YIELDS CC_MUST_USE int op_keep_own_latest(struct op_pass *pass, bool *ret_is_done, struct cc_err *err);
/* Deletes the VM's `:latest`, unless an earlier set has left it. A failure is only logged. */
CC_YIELDS CC_MUST_USE int op_drop_own_latest(struct op_pass *pass, struct op_collection *of, struct cc_err *err);

#endif
