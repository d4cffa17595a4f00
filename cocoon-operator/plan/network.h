/* The condition NetworkPolicyEnforced, from the conditions of a set's pods (meta/guest_network.h). Pure. */
#ifndef OP_PLAN_NETWORK_H
#define OP_PLAN_NETWORK_H

#include "guest/classify.h"

/* Sets the condition in *status to that of the least protected guest. Removes it from a set that has no spec.egress and
 * no running guest that a policy selects. The new list and its strings are in the arena. */
void op_network_put_condition(const struct cc_cocoonset *set, const struct op_pods *pods, struct cc_wall now,
                              struct cc_arena *arena, struct cc_cocoonset_status *status);
/* The pod runs a guest with a domain list, and its node has reported nothing about the guest's rules. */
bool op_network_is_unreported(const struct cc_pod *pod);
bool op_network_report_changed(const struct cc_pod *before, const struct cc_pod *after);
/* The condition, borrowed from `after`, if it is new or has changed; otherwise NULL. */
const struct cc_condition *op_network_changed_condition(const struct cc_cocoonset_status *before,
                                                        const struct cc_cocoonset_status *after);

#endif
