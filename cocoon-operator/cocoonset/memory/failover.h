/* Decides which guests fail over. One whose host is lost or whose VM has vanished resumes from its newest saved state
 * (failover_resume.h). Silence alone never starts this: the pod must be gone from the API server, its node must have
 * reported the VM as gone, or its host be marked as lost (lost_pods.h).
 *
 * A guest that was being hibernated, evicted or moved resumes from that snapshot if its tag was written, although it
 * may report `OlderSnapshot`. A sub-agent or toolbox gets its new pod only once the main agent is Ready. Until then
 * the set has the Warning `NodeOutOfService`, and may not list the loss. The pod of a hibernated guest on a Node
 * that is not Ready is deleted 30 seconds after a resume. It stays if its node had begun the resume, `spec.nodeName`
 * names that node, the registry lacks a part of the snapshot, or the snapshot has no owner. */
#ifndef OP_COCOONSET_MEMORY_FAILOVER_H
#define OP_COCOONSET_MEMORY_FAILOVER_H

#include "cocoonset/pass/pass.h"

/* After op_losses_observe, and before any pod is created. Fills pass->postponed_pods with those that are undecided,
 * also after a failure, which is retried; CANCELED and CONFLICT are the only errors. */
CC_YIELDS CC_MUST_USE int op_step_failover(struct op_pass *pass, struct cc_err *err);

#endif
