/* Whose pods and snapshots they are when names collide, and after `kubectl delete --cascade=orphan` (decisions 85, 87).
 */
#ifndef OP_COCOONSET_MEMORY_OWNERSHIP_H
#define OP_COCOONSET_MEMORY_OWNERSHIP_H

#include "cocoonset/pass/pass.h"
#include "guest/source.h"

/* Event SnapshotOwnerConflict (Warning, CocoonSet): A pod is not created, because its snapshot's tag belongs to another
 * set or cluster, or to a deleted namespace. */
/* Reason SnapshotOwnerConflict (Waiting): A snapshot of the same name belongs to another set or cluster, or to a
 * deleted namespace. */
#define OP_EVENT_SNAPSHOT_CONFLICT "SnapshotOwnerConflict"
/* Event PodAdopted (Normal, CocoonSet): A pod that an earlier set of this name left without an owner was taken over. */
#define OP_EVENT_POD_ADOPTED "PodAdopted"

/* Before the caches start. */
void op_ownership_add_indexes(struct op_cocoonset *controller);

/* The names among `names` under which a pod or the record of another set has a VM: the toolbox `db-0` of
 * `demo` is named like the main of `demo-db`. This is all there is to go by for a manifest without an owner. In the
 * arena. */
void op_names_of_others(struct op_pass *pass, const struct cc_strlist *names, struct cc_strlist *ret);
/* Whether the :hibernate tag of a pod that is to be created is another set's or cluster's. If so, a Warning and the
 * status say that. */
bool op_report_foreign_tag(struct op_pass *pass, const char *pod_name, const char *vm_name, const struct op_tag *tag);

/* The set is new from a backup, and still names the claim that it had before. The garbage collector deletes it for
 * that, which no user has asked for. So it must start no guest, and its deletion must leave its snapshots. */
bool op_has_stale_claim(struct op_pass *pass);

/* Takes over the pods that an earlier set of this name left without an owner, if the spec asks for the same VMs. Others
 * are left alone. *ret_adopted: pass->pods is out of date. */
CC_YIELDS CC_MUST_USE int op_adopt_orphans(struct op_pass *pass, bool *ret_adopted, struct cc_err *err);

#endif
