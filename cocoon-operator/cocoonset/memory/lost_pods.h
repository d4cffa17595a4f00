/* Deletes a set's pods on a dead host (meta/host_loss.h) by force, since no agent will confirm their deletion.
 * Kubernetes would do that for a taint on the virtual Node, but also to a pod that leads to its guest's only copy. */
#ifndef OP_COCOONSET_MEMORY_LOST_PODS_H
#define OP_COCOONSET_MEMORY_LOST_PODS_H

#include "cocoonset/pass/pass.h"

/* Event NodeOutOfService (Warning, CocoonSet): A pod was deleted by force, because its host is lost. */
#define OP_EVENT_OUT_OF_SERVICE "NodeOutOfService"

/* Reconciles the sets of a host when the host stops responding, responds again or is marked as lost. Call it before
 * options.virtual_nodes starts. */
void op_lost_pods_watch(struct op_cocoonset *controller);
/* After op_losses_observe, unless the set is being deleted. The status says why a pod stays. Makes no request unless a
 * pod is or was on such a host, or a guest that has a snapshot to fail over to is given up. */
CC_YIELDS CC_MUST_USE int op_release_lost_pods(struct op_pass *pass, struct cc_err *err);
/* Decides why the API server no longer has the pod of a listed guest. If the host is lost or the VM has vanished, that
 * is stored, and holds even if the host returns. Otherwise a user has deleted the pod, and the guest's entry forgets
 * its snapshot. */
CC_YIELDS CC_MUST_USE int op_judge_missing_pod(struct op_pass *pass, struct cc_guest_status *guest, struct cc_err *err);

#endif
