/* Where in its guest's life a snapshot was saved, so that any two snapshots of one VM name can be ordered without the
 * clocks of their nodes (docs/internals/snapshot-record.md). Pure. */
#ifndef CC_META_POSITION_H
#define CC_META_POSITION_H

#include "meta/epoch.h"

#define CC_ANNOTATION_POSITION "cocoonstack.snapshot.position" /* of a manifest */
/* Of a manifest: the id of the VM that was saved. A resume gives a guest another id, and a cold boot does not. */
#define CC_ANNOTATION_SAVED_FROM "cocoonstack.snapshot.saved-from"
#define CC_POSITION_UID_BYTES 64

/* In their order within one epoch. */
enum cc_stage {
    CC_STAGE_NONE,       /* the position is unknown */
    CC_STAGE_HIBERNATED, /* the save that has the epoch */
    CC_STAGE_RUNNING,    /* a capture after that */
    CC_STAGE_DELETED,    /* the save for the pod's deletion */
};

struct cc_position {
    enum cc_stage stage;
    struct cc_epoch epoch;      /* 0.0 if the operator has not numbered the pod */
    int64_t pod_created_unix_s; /* by the API server's clock */
    char pod_uid[CC_POSITION_UID_BYTES];
};

/* At the highest epoch that this version of the pod shows. */
struct cc_position cc_position_of_pod(const struct cc_pod *pod, enum cc_stage stage);
/* Sets "7.2 running <pod_created_unix_s> <pod_uid>", or removes the annotation for an unknown position. */
void cc_position_apply(const struct cc_position *position, struct cc_strmap *annotations, struct cc_arena *arena);
/* Unknown if it is absent or malformed, and for the copy that a rollback, fork or failover has made. */
struct cc_position cc_position_of_manifest(const struct cc_strmap *annotations);

enum cc_order { CC_ORDER_UNKNOWN, CC_ORDER_OLDER, CC_ORDER_SAME, CC_ORDER_NEWER };
/* What left is to right. Captures between the same two hibernates are the SAME. UNKNOWN means that both must be kept.
 */
enum cc_order cc_position_compare(const struct cc_position *left, const struct cc_position *right);

#endif
