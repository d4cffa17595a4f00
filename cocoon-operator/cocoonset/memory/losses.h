/* A fresh boot where a guest was expected is never silent (decision 86): it gives a Warning on the set, a count by
 * cause, and an entry in status.stateLosses. Losses are found by comparing the pods with status.guests and by reading
 * the nodes' state-loss annotations; op_loss_record is for a step that knows the cause better. A loss is announced when
 * its entry has been stored, and the entry keeps it from being announced again. Causes: cocoonset/pass/events.h.
 *
 * These losses are not reported: that of a guest which the status has never listed, and what a resumed guest did before
 * its pod went unsaved if the operator was down from before the resume, unless unlisted.h finds its base; and a cold
 * boot, if every write to its pod fails until vk-cocoon restarts. `OlderSnapshot`, or `PodReplaced` without a registry,
 * may be a false alarm if the operator did not see how the pod ended. So may `SnapshotGone`, if a backup was taken
 * before the guest first started. A pod that is deleted by force before it reports `hibernated` counts as deleted while
 * running, even during its push. */
#ifndef OP_COCOONSET_MEMORY_LOSSES_H
#define OP_COCOONSET_MEMORY_LOSSES_H

#include "cocoonset/pass/pass.h"

/* Loads pass->guests, then finds, stores and announces losses. It must run before any step changes the reclaim record,
 * which tells whether a new pod has a snapshot to restore. Makes no request unless it finds a loss, a pod that restores
 * without being marked for it, a running guest whose pod has gone, a missing pod in the status of an older operator, or
 * a change among the starting pods. */
CC_YIELDS CC_MUST_USE int op_losses_observe(struct op_pass *pass, struct cc_err *err);

/* The same for the running guests of a suspended set whose pods have gone, unless those are postponed. */
CC_YIELDS CC_MUST_USE int op_losses_observe_missing(struct op_pass *pass, struct cc_err *err);
/* The same for the deleted guests that have been kept (discards.h), once the reconcile has created what pods it can.
 * While such a guest is listed, its last copy would be kept again after each expiry. */
CC_YIELDS CC_MUST_USE int op_losses_observe_kept(struct op_pass *pass, struct cc_err *err);
/* Stores pass->guests, and announces the losses that op_loss_record has noted. Their guests stay listed, but the
 * entries move in memory. After an error the reconcile must end. */
CC_YIELDS CC_MUST_USE int op_losses_store(struct op_pass *pass, struct cc_err *err);
/* A guest that booted or resumed since the last status write is not listed, or is listed with the VM that it left. A
 * failover finds its saved states by the VM's id, so this lists the pod's VM. Returns true if it did: the entries have
 * then moved in memory, and are not stored yet. */
bool op_loss_list_new_vm(struct op_pass *pass, const struct cc_pod *pod);
/* The node has reported that this very VM vanished. */
bool op_loss_is_reported_gone(struct op_pass *pass, const struct cc_guest_status *guest);

/* Lists the VM of an evicted pod whose guest has booted or resumed since the last status, which lists no terminating
 * pod. Its host may be lost before the hibernate ends. Makes no request for any other pod. After an error the reconcile
 * must end. */
CC_YIELDS CC_MUST_USE int op_losses_store_new_vm(struct op_pass *pass, const struct cc_pod *pod, struct cc_err *err);
/* Stores the hibernated guest of a terminating pod in status.guests. If that replaces the entry of an earlier pod, the
 * loss of that guest is stored with it. After an error the reconcile must end. */
CC_YIELDS CC_MUST_USE int op_losses_store_evicted(struct op_pass *pass, struct op_owned_pod *owned, struct cc_err *err);

/* Notes that the guest of that pod is lost for good: call it after its snapshot was deleted. The loss is stored and
 * announced, once, by the end of the reconcile, and the pod's replacement is not reported again. The strings are
 * copied. Does not yield, so it is safe from concurrent creates. */
void op_loss_record(struct op_pass *pass, const char *pod_name, const char *vm_name, const char *cause,
                    const char *format, ...) CC_PRINTF(5, 6);
/* The same for a guest whose VM was lost, and that resumes from `source`, which is a noun. saved may be unset. */
void op_loss_record_failover(struct op_pass *pass, const struct cc_guest_status *guest, const char *vm_name,
                             const char *cause, const char *source, struct cc_wall saved);
/* The same for SnapshotGone. note: of op_undo_keep, or "". */
void op_loss_record_tag_gone(struct op_pass *pass, const char *pod_name, const char *vm_name, const char *note);
/* The same for a listed guest whose next pod has no snapshot, unless a live read finds a pod that the cache lacks. */
CC_YIELDS CC_MUST_USE int op_loss_expect_fresh_boot(struct op_pass *pass, const char *pod_name, const char *vm_name,
                                                    struct cc_err *err);
/* The same for a listed guest if that new pod, which the server has returned, boots fresh. It borrows from the pod. */
void op_loss_follow_new_pod(struct op_pass *pass, const struct cc_pod *pod);
/* Stores and announces what op_loss_record noted. If that fails, the reconcile must create no pod. */
CC_YIELDS CC_MUST_USE int op_losses_flush(struct op_pass *pass, struct cc_err *err);

#endif
