/* A set that is being deleted. Decisions 41 and 87.
 *
 * An orphaned set that had released its pod leaves an empty ControllerRevision behind. If a set keeps no `:latest`,
 * its deletion also deletes its `discarded-` tags, except those that 0.7.0 wrote. */
#ifndef OP_COCOONSET_REQUESTS_DELETION_H
#define OP_COCOONSET_REQUESTS_DELETION_H

#include "cocoonset/pass/pass.h"
#include "kube/work_queue.h"

/* The VM names whose tags the deletion owes: the union of stash, status, record and pods, sorted. Pure; in the arena.
 */
void op_deletion_names(const struct cc_cocoonset *set, const struct cc_reclaim_record *record,
                       const struct op_pods *pods, struct cc_arena *arena, struct cc_strlist *ret);

CC_YIELDS CC_MUST_USE int op_step_delete(struct op_pass *pass, struct cc_reconcile_result *ret, struct cc_err *err);

/* The set is being deleted with `--cascade=orphan`, and the garbage collector has not finished. Pure. */
bool op_is_being_orphaned(const struct cc_object_meta *meta);

#endif
