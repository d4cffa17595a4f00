/* The `discard` list of the reclaim record: which snapshots a user has given up (decision 87). Only this file adds to
 * the list; create.c and sub_agents.c drop the listed tags before they create a pod. contract/03 A.4. */
#ifndef OP_COCOONSET_DISCARD_H
#define OP_COCOONSET_DISCARD_H

#include "cocoonset/pass.h"

#define OP_EVENT_RESTORE_FAILED "RestoreFailed"
#define OP_EVENT_DISCARD_IGNORED "DiscardIgnored"

/* - A pod without a VM that carries CC_KEY_DISCARD_SNAPSHOT: its VM is listed, then the pod is deleted and *ret_ends is
 *   set. On a pod that has a VM the annotation is removed, with a Warning.
 * - A recorded sub-agent that was scaled away without a pending restore: listed, so that the slot returns as a new
 * fork.
 * - A listed VM that has a pod without the annotation: taken off the list.
 * - A pod whose wake has failed: a Warning on the set names the annotation.
 *
 * Makes no request when none of these applies. */
CC_YIELDS CC_MUST_USE int op_step_discard(struct op_pass *pass, bool *ret_ends, struct cc_reconcile_result *ret,
                                          struct cc_err *err);
/* Shows on the set that a listed tag has been dropped (decision 86). Does not yield. */
void op_discard_report(struct op_pass *pass, const char *pod_name, const char *vm_name);

#endif
