/* The CocoonSnapshots that the operator creates, and the numbers that order a guest's checkpoints. Pure. */
#ifndef OP_GUEST_CHECKPOINT_H
#define OP_GUEST_CHECKPOINT_H

#include "api/cocoonsnapshot.h"
#include "meta/keys.h"

#define OP_CHECKPOINT_INFIX "-" CC_KIND_CHECKPOINT "-" /* between the pod's name and the number */

bool op_snapshot_is_kind(const struct cc_cocoonsnapshot *snapshot, const char *kind);
/* The number of a checkpoint of that pod name that is not being deleted; 0 for any other snapshot. */
int64_t op_checkpoint_number(const struct cc_cocoonsnapshot *snapshot, const char *pod_name);

struct op_snapshot_plan {
    const char *name, *kind;
    const struct cc_snapshot_member *members;
    size_t count;
    int32_t ttl_s; /* 0 = none */
    /* Of a checkpoint: CC_KEY_SUPERSEDES, CC_KEY_CHECKPOINT_GUEST and CC_KEY_NODE_EPOCH. NULL = none. */
    const char *supersedes, *guest, *node_epoch;
    bool is_dry_run;
    bool is_of_earlier_set; /* so it does not get this set's CC_KEY_SET_UID */
    bool lacks_guest;       /* CC_KEY_GUEST_UNSAVED */
};
/* The object, with the set or the first member as its source. New reference. */
json_t *op_snapshot_plan_encode(const struct op_snapshot_plan *plan, const char *set_name, bool is_of_set);

#endif
