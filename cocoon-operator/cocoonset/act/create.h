/* OP_DO_CREATE: choose the source of each guest, store the records once, then create the pods. */
#ifndef OP_COCOONSET_ACT_CREATE_H
#define OP_COCOONSET_ACT_CREATE_H

#include "cocoonset/pass/pass.h"

#define OP_CREATES_IN_FLIGHT 8
#define OP_TAKEN_NAME_MS 30000 /* until the slot of a taken name is tried again */

enum op_create_outcome {
    OP_CREATE_LATER, /* usually the old pod is still terminating */
    OP_CREATE_TAKEN, /* another's pod or snapshot has the name, and nothing may tell when it goes */
    OP_CREATED,
};

struct op_creation {
    const char *pod_name;
    int32_t slot;
    const struct cc_toolbox_spec *toolbox; /* NULL = an agent */
    const char *phase;                     /* as in op_decision; becomes NULL if there is no snapshot */
    enum op_create_outcome outcome;
};
/* Sub-agents need pass->pods.main. A guest that fails holds up no other; the first error is returned. */
CC_YIELDS CC_MUST_USE int op_create_pods(struct op_pass *pass, struct op_creation *items, size_t count,
                                         struct cc_err *err);
/* INVALID: that pod has the name of a toolbox's. */
int op_name_collision(const struct cc_pod *pod, struct cc_err *err);

#endif
