/* When the operator decided to create a pod, in the terms of its set. A create that has timed out can take effect after
 * another pod of that name has come and gone, so creation times do not tell (docs/internals/snapshot-record.md).
 * Pure. */
#ifndef CC_META_POD_ORIGIN_H
#define CC_META_POD_ORIGIN_H

#include "meta/position.h"

#define CC_KEY_CREATED_FOR "vm.cocoonstack.io/created-for-generation" /* of a pod; 1 is not written */
#define CC_ANNOTATION_SET_UID "cocoonstack.snapshot.set-uid"          /* these two: of a manifest */
#define CC_ANNOTATION_CREATED_FOR "cocoonstack.snapshot.created-for-generation"

/* Adds nothing for a pod without a number or without a set. */
void cc_pod_origin_apply(const struct cc_pod *pod, struct cc_strmap *manifest_annotations, struct cc_arena *arena);

enum cc_succession {
    CC_SUCCESSION_NONE,     /* the same pod, or one without an origin */
    CC_SUCCESSION_LATE_POD, /* another pod of the same set that was not decided later */
    CC_SUCCESSION_NEXT_POD, /* one that was, or one of another set */
};
/* What the pod that saved `next` is to the one that saved `present`. Both are annotations of manifests. */
enum cc_succession cc_succession_of(const struct cc_strmap *next, const struct cc_strmap *present);

#endif
