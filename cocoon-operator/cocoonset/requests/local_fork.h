/* A new set whose snapshot is a local capture (snapshot/local_capture.h). Its main pod is pinned to the capture's node
 * and names the capture. If it cannot start there, it is deleted, and the set waits for the upload of that capture.
 *
 * The set counts as started only when the guest is ready. Until then the snapshot stays, and nothing else creates a
 * pod for the set, so that none can boot. */
#ifndef OP_COCOONSET_REQUESTS_LOCAL_FORK_H
#define OP_COCOONSET_REQUESTS_LOCAL_FORK_H

#include "cocoonset/memory/seed.h"

enum op_local_fork {
    OP_LOCAL_FORK_ABSENT,   /* no pod, and none may arrive */
    OP_LOCAL_FORK_STARTING, /* or being deleted */
    OP_LOCAL_FORK_REFUSED,  /* its pod has no guest, and is to be deleted */
    OP_LOCAL_FORK_STARTED,  /* the guest is ready, or has a snapshot of its own */
};
/* *ret_pod may be NULL, and is valid until the reconcile ends. */
CC_YIELDS CC_MUST_USE int op_local_fork_observe(struct op_pass *pass, enum op_local_fork *ret,
                                                const struct cc_pod **ret_pod, struct cc_err *err);
/* The pod's own trouble tells the user more than the phase does. That of a pod which will be replaced does not. */
bool op_local_fork_shows_its_pod(struct op_pass *pass);
/* Whether the spec and the Node allow a pod on the capture's node. */
CC_YIELDS CC_MUST_USE int op_local_fork_is_possible(struct op_pass *pass, const struct op_seeds *seeds, bool *ret,
                                                    struct cc_err *err);
CC_YIELDS CC_MUST_USE int op_local_fork_create(struct op_pass *pass, const struct op_seeds *seeds, struct cc_err *err);

#endif
