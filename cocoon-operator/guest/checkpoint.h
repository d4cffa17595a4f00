/* The CocoonSnapshots that the operator creates, and the numbers that order a guest's checkpoints. Pure. */
#ifndef OP_GUEST_CHECKPOINT_H
#define OP_GUEST_CHECKPOINT_H

#include "api/cocoonsnapshot.h"
#include "meta/keys.h"

#define OP_CHECKPOINT_INFIX "-" CC_KIND_CHECKPOINT "-" /* between the pod's name and the number */

bool op_snapshot_is_kind(const struct cc_cocoonsnapshot *snapshot, const char *kind);
/* The number of a checkpoint of that pod name that is not being deleted; 0 for any other snapshot. */
int64_t op_checkpoint_number(const struct cc_cocoonsnapshot *snapshot, const char *pod_name);

#endif
