/* The writes of a set's pods, each under the pod's UID. A response replaces owned->pod. */
#ifndef OP_COCOONSET_PASS_POD_WRITES_H
#define OP_COCOONSET_PASS_POD_WRITES_H

#include "cocoonset/pass/pass.h"

/* A merge patch that names the UID. `what` is for the error. A pod that is gone or replaced is an error. */
CC_YIELDS CC_MUST_USE int op_pass_patch_pod(struct op_pass *pass, struct op_owned_pod *owned, const json_t *patch,
                                            const char *what, struct cc_err *err);
/* One annotation, and the set's generation; a value of NULL removes it. only_unchanged: CONFLICT for a later version.
 */
CC_YIELDS CC_MUST_USE int op_pass_annotate_pod(struct op_pass *pass, struct op_owned_pod *owned,
                                               struct cc_pair annotation, bool only_unchanged, struct cc_err *err);
/* Reads the pod past the cache (decision 41) and takes its newest version over. *ret_present false: it is gone, or
 * another incarnation has its name. */
CC_YIELDS CC_MUST_USE int op_pass_read_pod(struct op_pass *pass, struct op_owned_pod *owned, bool *ret_present,
                                           struct cc_err *err);
/* Absent, or another incarnation: success. Unless the pod has no VM to save, its node does that first. */
CC_YIELDS CC_MUST_USE int op_pass_delete_pod(struct op_pass *pass, const struct cc_pod *pod, bool only_unchanged,
                                             struct cc_err *err);
/* Without waiting for its node. NOT_FOUND when it is gone. */
CC_YIELDS CC_MUST_USE int op_pass_delete_pod_by_force(struct op_pass *pass, const struct cc_pod *pod,
                                                      bool only_unchanged, struct cc_err *err);

#endif
