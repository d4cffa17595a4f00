/* Finds the guests whose pods have come and gone while no operator ran, so that no status lists their VMs. A node names
 * the set's UID, the pod and the VM in each :base. Such a guest is listed from that as running, and then fails over, or
 * counts as deleted, like any other whose pod is missing. Without a base, nothing shows that the guest has run, so the
 * set gets only a Warning.
 *
 * A process searches each set once, and never one that it has seen from its creation. So no create waits for this.
 *
 * These rare cases remain:
 * - If a user has deleted such a guest's pod on a lost host, the guest may fail over all the same.
 * - A base is not used if its node was of release 0.8.0, or while a reboot is under way. Neither is that of a sub-agent
 *   or toolbox that has left the spec before, if the spec has changed since its pod was created.
 * - A set that is deleted before its search does not keep that base.
 * - A set without a status gets no Warning in its first five minutes. */
#ifndef OP_COCOONSET_MEMORY_UNLISTED_H
#define OP_COCOONSET_MEMORY_UNLISTED_H

#include "cocoonset/pass/pass.h"

/* Before a set gets its finalizer, without which it has no pod. */
void op_unlisted_note_new_set(struct op_pass *pass);
/* After op_losses_observe, and before op_step_recovery. A slot that could not be searched is added to
 * pass->postponed_pods, and the error is left in pass->discard_failure. After an error the reconcile must end. */
CC_YIELDS CC_MUST_USE int op_step_unlisted(struct op_pass *pass, struct cc_err *err);

#endif
