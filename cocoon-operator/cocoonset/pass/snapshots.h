/* The CocoonSnapshots of a set, as its reconcile reads and creates them. Their own controller does the rest. */
#ifndef OP_COCOONSET_PASS_SNAPSHOTS_H
#define OP_COCOONSET_PASS_SNAPSHOTS_H

#include "api/cocoonsnapshot.h"
#include "cocoonset/pass/pass.h"
#include "guest/checkpoint.h"
#include "meta/position.h"

/* Adds the indexes and the watch handler, before the caches start. */
void op_snapshots_watch(struct op_cocoonset *controller);
/* Fills pass->snapshots from the cache with those that were taken of the set or of its pods. */
void op_snapshots_list(struct op_pass *pass);
/* Those of that kind, or with "" all that have the set's label, from the API server. The caller releases the list. */
CC_YIELDS CC_MUST_USE int op_snapshots_list_live(struct op_pass *pass, const char *kind, struct cc_object_list *ret,
                                                 struct cc_err *err);
/* Replaces pass->snapshots with the set's checkpoints as the API server has them now. */
CC_YIELDS CC_MUST_USE int op_snapshots_list_checkpoints(struct op_pass *pass, struct cc_err *err);
/* A reference from the cache; NULL when absent. */
const struct cc_cocoonsnapshot *op_snapshots_get(const struct op_pass *pass, const char *name);
void op_snapshot_unref_p(const struct cc_cocoonsnapshot **snapshot);

/* The annotations with the program and the size of this member's guest, as far as they are known. New reference. */
json_t *op_snapshots_describe_guest(struct op_pass *pass, const struct cc_snapshot_member *member);
/* One of that name that exists already is no error. That of a discarded guest gets op_snapshots_describe_guest. */
CC_YIELDS CC_MUST_USE int op_snapshots_create(struct op_pass *pass, const struct op_snapshot_plan *plan,
                                              struct cc_err *err);
/* Raises the time to live of a finished snapshot that would expire before `until`. NOT_FOUND and CONFLICT if it has
 * gone or changed. */
CC_YIELDS CC_MUST_USE int op_snapshots_keep_until(struct op_pass *pass, const struct cc_cocoonsnapshot *snapshot,
                                                  struct cc_wall until, struct cc_err *err);
/* CONFLICT unless it has that resource version; NULL = any. One that has gone is no error. */
CC_YIELDS CC_MUST_USE int op_snapshots_delete_at(struct op_pass *pass, const struct cc_object_meta *meta,
                                                 const char *version, struct cc_err *err);
/* Only the version that was read. One that has changed or gone is no error. */
CC_YIELDS CC_MUST_USE int op_snapshots_delete(struct op_pass *pass, const struct cc_cocoonsnapshot *snapshot,
                                              struct cc_err *err);

/* A member that copies the :hibernate manifest with that digest. Strings are valid until the reconcile ends. */
struct cc_snapshot_member op_snapshots_member_of_tag(struct op_pass *pass, const char *pod_name, const char *digest);
/* Its node retries it until the host has more space. False for NULL. */
bool op_snapshot_lacks_space(const struct cc_cocoonsnapshot *snapshot);
/* The snapshot is ready, and has a copy of that manifest. */
bool op_snapshot_has_copy(const struct cc_cocoonsnapshot *snapshot, const char *digest);
/* Of a ready snapshot of one VM; unknown if the registry has lost it. */
CC_YIELDS CC_MUST_USE int op_checkpoint_position(struct op_pass *pass, const struct cc_cocoonsnapshot *checkpoint,
                                                 struct cc_position *ret, struct cc_err *err);

#endif
