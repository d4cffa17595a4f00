/* spec.checkpoints: CocoonSnapshots of single pods that the operator creates and deletes on a schedule. They are named
 * <pod>-checkpoint-<number>, and a pod has at most one that is pending, so a higher number is a later state.
 *
 * The first one of a VM that has resumed is a copy of its :hibernate tag, which stays until then. So a guest never goes
 * back behind a hibernate or a rollback.
 *
 * The VMs' schedules are spread over the interval, so their checkpoints are of different instants, and each VM fails
 * over on its own. When a VM leaves the spec or `spec.checkpoints` is removed, the newest is kept as a discarded
 * snapshot, unless the guest is Ready. A pod that is deleted just after its Node has returned, before the next
 * checkpoint, also counts as lost with that Node. The last checkpoint before a cold boot becomes a discarded
 * snapshot when newer ones replace it. */
#ifndef OP_COCOONSET_MEMORY_CHECKPOINTS_H
#define OP_COCOONSET_MEMORY_CHECKPOINTS_H

#include "api/cocoonsnapshot.h"
#include "cocoonset/pass/pass.h"

/* Until it has one, the snapshot that the pod has resumed stays. */
bool op_lacks_first_checkpoint(const struct op_pass *pass, const struct cc_pod *pod);
/* Creates the checkpoints that are due and deletes those that are no longer kept. A failure
 * is reported and retried here, so that it holds up nothing else; CANCELED is the only error. */
CC_YIELDS CC_MUST_USE int op_step_checkpoints(struct op_pass *pass, struct cc_err *err);
/* For the deletion of the set, after its pods have gone and `:latest` is written. Keeps the newest checkpoint of a
 * guest that spec.snapshotPolicy keeps and that was not saved. */
CC_YIELDS CC_MUST_USE int op_delete_checkpoints(struct op_pass *pass, struct cc_err *err);

#endif
