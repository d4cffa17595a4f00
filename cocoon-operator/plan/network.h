/* The conditions NetworkPolicyEnforced, CredentialsReady and EgressConfirmed, from the conditions of a set's pods.
 * Pure. */
#ifndef OP_PLAN_NETWORK_H
#define OP_PLAN_NETWORK_H

#include "guest/classify.h"

/* Sets each condition in *status to that of the worst guest. Removes the first from a set that has no spec.egress and
 * no running guest that a policy selects, and the second from one without credentials. The new list and its strings are
 * in the arena. */
void op_network_put_condition(const struct cc_cocoonset *set, const struct op_pods *pods, struct cc_wall now,
                              struct cc_arena *arena, struct cc_cocoonset_status *status);
/* CredentialsReady as it would be if a set that has credentials had only this pod. Strings are static or in the arena.
 */
struct cc_condition op_network_credentials_of(const struct cc_cocoonset *set, const struct cc_pod *pod,
                                              struct cc_arena *arena);

enum op_confirmation_state {
    OP_CONFIRMED,
    OP_CONFIRMATION_PENDING,
    OP_CONFIRMATION_REFUSED,
};
struct op_confirmation {
    enum op_confirmation_state state;
    const char *cause; /* unless it is confirmed; static, or borrowed from the pod */
};
/* For a set with spec.confirmEgress, says whether it is certain that this pod's guest runs only under the set's current
 * domain list. */
struct op_confirmation op_network_confirmation_of(const struct cc_cocoonset *set, const struct cc_pod *pod);

/* The pod runs a guest with a domain list, and its node has reported nothing about the guest's rules. */
bool op_network_is_unreported(const struct cc_pod *pod);
bool op_network_report_changed(const struct cc_pod *before, const struct cc_pod *after);
/* NetworkPolicyEnforced, borrowed from `after`, if it is new or has changed; otherwise NULL. */
const struct cc_condition *op_network_changed_condition(const struct cc_cocoonset_status *before,
                                                        const struct cc_cocoonset_status *after);

#endif
