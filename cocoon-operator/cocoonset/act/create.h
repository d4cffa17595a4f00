/* OP_DO_CREATE: choose the source of each guest, store the records once, then create the pods. */
#ifndef OP_COCOONSET_ACT_CREATE_H
#define OP_COCOONSET_ACT_CREATE_H

#include "api/cocoonsnapshot.h"
#include "cocoonset/pass/pass.h"

#define OP_CREATES_IN_FLIGHT 8
/* Until a slot without a pod is tried again. No event need tell that its name is free: the pod may be another set's, or
 * may have come and gone while the watch was down. */
#define OP_MISSING_POD_MS 30000

struct op_creation {
    const char *pod_name;
    int32_t slot;
    const struct cc_toolbox_spec *toolbox; /* NULL = an agent */
    const char *phase;                     /* as in op_decision; becomes NULL if there is no snapshot */
    bool is_created;
    const struct cc_cocoonsnapshot_status *capture; /* whose local capture the guest is cloned from; NULL = none */
};
/* Sub-agents need pass->pods.main. A guest that fails holds up no other; the first error is returned. */
CC_YIELDS CC_MUST_USE int op_create_pods(struct op_pass *pass, struct op_creation *items, size_t count,
                                         struct cc_err *err);
/* INVALID: that pod has the name of a toolbox's. */
int op_name_collision(const struct cc_pod *pod, struct cc_err *err);

#endif
