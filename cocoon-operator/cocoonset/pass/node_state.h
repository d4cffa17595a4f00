/* What a reconcile needs to know of a Node. */
#ifndef OP_COCOONSET_PASS_NODE_STATE_H
#define OP_COCOONSET_PASS_NODE_STATE_H

#include "cocoonset/pass/pass.h"

/* Strings are valid until the reconcile ends; "" = none. */
struct op_node_state {
    bool exists, is_ready, is_out_of_service, has_firewall, encrypts;
    bool is_marked_lost; /* meta/host_loss.h */
    const char *uid, *host;
    const char *saved_pods; /* meta/saved_pods.h */
    /* Changes when the Node is registered again or its readiness changes. It is compared for equality only, so a clock
     * that is set back hides neither. */
    const char *epoch;
};

/* Reads it from the API server. A Node that does not exist is no error. */
CC_YIELDS CC_MUST_USE int op_node_read(struct op_pass *pass, const char *name, struct op_node_state *ret,
                                       struct cc_err *err);
/* *ret: the first virtual Node that lists that pod of the set's namespace as saved; "" = none. */
CC_YIELDS CC_MUST_USE int op_node_find_saved_pod(struct op_pass *pass, const char *pod_uid, const char **ret,
                                                 struct cc_err *err);

#endif
