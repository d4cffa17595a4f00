/* A fresh boot where a guest was expected is never silent (decision 86): it gives a Warning on the set, a count by
 * cause, and an entry in status.stateLosses. A pod that replaces a guest without restoring it is noticed without any
 * call; op_loss_record is for a step that knows the cause better. */
#ifndef OP_COCOONSET_LOSSES_H
#define OP_COCOONSET_LOSSES_H

#include "cocoonset/pass.h"

/* Causes that the operator finds; those of the node are in meta/state_loss.h. */
#define OP_LOSS_POD_REPLACED "PodReplaced"   /* the pod went away while its VM ran, and the next one boots fresh */
#define OP_LOSS_SNAPSHOT_GONE "SnapshotGone" /* the guest was hibernated, and its snapshot was not found */
#define OP_LOSS_IMAGE_CHANGED "ImageChanged" /* the snapshot was deleted because the spec names another image */

/* Notes that the guest of that pod is lost for good: call it after its snapshot was deleted. The loss is stored and
 * announced, once, by the end of the reconcile, and the pod's replacement is not reported again. The strings are
 * copied. Does not yield, so it is safe from concurrent creates. */
void op_loss_record(struct op_pass *pass, const char *pod_name, const char *vm_name, const char *cause,
                    const char *format, ...) CC_PRINTF(5, 6);

#endif
