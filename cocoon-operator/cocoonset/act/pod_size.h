/* Makes a pod that is about to be created state the size of its guest (meta/guest_size.h). */
#ifndef OP_COCOONSET_ACT_POD_SIZE_H
#define OP_COCOONSET_ACT_POD_SIZE_H

#include "cocoonset/pass/pass.h"
#include "guest/source.h"

/* pod: from meta/pod_factory.h, whose container has these resources. snapshot: what it resumes, or NULL. Errors
 * are those of reading the template, the LimitRanges or the server's version; the pod must not be created then. */
CC_YIELDS CC_MUST_USE int op_pod_size_apply(struct op_pass *pass, const struct cc_resources *resources,
                                            const struct op_tag *snapshot, json_t *pod, struct cc_err *err);

#endif
