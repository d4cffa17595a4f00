/* The source `Latest` of a CocoonSnapshot: the `:latest` tags of a set, which may have been deleted. */
#ifndef OP_SNAPSHOT_LATEST_H
#define OP_SNAPSHOT_LATEST_H

#include "snapshot/reconcile.h"

/* Fills `members`, which has CC_SNAPSHOT_MEMBERS_MAX places, with the tags that the snapshot's namespace may use.
 * Without the set, only its agents are found. If there is none, or one has another owner, the snapshot fails and
 * *ret_count is 0. The strings are in the reconcile's arena. */
CC_YIELDS CC_MUST_USE int op_latest_find(struct op_snapshot_reconcile *reconcile, struct cc_snapshot_member *members,
                                         size_t *ret_count, struct cc_err *err);

#endif
