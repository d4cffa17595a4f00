#include "cocoonset/memory/failover.h"

#include "base/text.h"
#include "cocoonset/memory/discards.h"
#include "cocoonset/memory/failover_check.h"
#include "cocoonset/memory/failover_resume.h"
#include "cocoonset/memory/failover_states.h"
#include "cocoonset/memory/failover_turns.h"
#include "cocoonset/memory/losses.h"
#include "cocoonset/memory/lost_pods.h"
#include "cocoonset/memory/seed.h"
#include "cocoonset/memory/undo.h"
#include "cocoonset/pass/node_state.h"
#include "cocoonset/pass/pod_writes.h"
#include "cocoonset/pass/snapshots.h"
#include "guest/reclaim.h"
#include "guest/saved_states.h"
#include "meta/state_loss.h"
#include "meta/vm_spec.h"
#include "store/tags.h"

/* --- the node ----------------------------------------------------------------------------------------------------- */

/* Its node no longer has the VM and refuses to boot a fresh one. Only a new pod resumes a saved state.
 * For a pod without the mark, the node may have started a VM that it could not report yet. The pod's
 * Ready condition may still be from before the loss. */
CC_YIELDS static int release_if_vm_is_lost(struct op_pass *pass, const struct cc_pod *pod, struct cc_err *err) {
    if (!cc_pod_fails_over(pod) || cc_object_is_deleting(&pod->base.meta) || !cc_pod_is_lifecycle_failed(pod) ||
        !cc_pod_has_id_of_lost_vm(pod) ||
        !op_loss_is_reported_gone(pass, op_guests_find(&pass->guests, pod->base.meta.name)))
        return 0;
    int rc = op_pass_delete_pod(pass, pod, true, err);
    return rc == CC_CONFLICT ? 0 : rc; /* the change of the pod brings the next reconcile */
}

CC_YIELDS static int release_pods_without_vm(struct op_pass *pass, struct cc_err *err) {
    struct op_pods pods;
    int rc = 0;
    op_pass_all_pods(pass, &pods);
    for (size_t i = 0; i < pods.count && rc == 0; i++) {
        const struct cc_pod *pod = pods.items[i].pod;
        bool is_hibernated =
            cc_pod_is_hibernating(pod) && cc_cocoonset_is_suspended(pass->set) && op_pod_reports_hibernated(pod);
        if (is_hibernated || !*pod->node_name || !op_guests_find(&pass->guests, pod->base.meta.name))
            continue;
        rc = release_if_vm_is_lost(pass, pod, err);
    }
    op_pods_done(&pods);
    return rc;
}

/* --- the guest ---------------------------------------------------------------------------------------------------- */

/* The one with the highest number which has not failed; NULL = none. */
static const struct cc_cocoonsnapshot *newest_checkpoint(const struct op_pass *pass,
                                                         const struct cc_guest_status *guest) {
    const struct cc_cocoonsnapshot *newest = NULL;
    int64_t highest = 0;
    for (size_t i = 0; i < pass->snapshots.count; i++) {
        const struct cc_cocoonsnapshot *snapshot = cc_cocoonsnapshot_of(pass->snapshots.items[i]);
        int64_t number = op_guest_checkpoint_number(guest, &snapshot->base);
        if (number > highest && !cc_text_equal(snapshot->status.phase, CC_SNAPSHOT_FAILED)) {
            newest = snapshot;
            highest = number;
        }
    }
    return newest;
}

/* The Node may be back by now: registered again, or Ready again, since the checkpoint. */
CC_YIELDS static int was_lost(struct op_pass *pass, const struct cc_guest_status *guest,
                              const struct cc_cocoonsnapshot *checkpoint, bool *ret, struct cc_err *err) {
    struct op_node_state node = {0};
    /* An eviction gives no guest up, so one that the record expects back and that left no tag was lost. While its
     * resume is unconfirmed, the status may still name the node that it left, which says nothing about its fate. */
    bool is_expected = op_reclaim_has(&pass->record, op_pass_vm_name(pass, guest->pod_name)) &&
                       !cc_text_equal(pass->set->disruption_policy, CC_DISRUPTION_DISCARD);
    *ret = is_expected || op_guest_may_resume_any_state(guest) || op_loss_is_reported_gone(pass, guest);
    int rc = *ret || cc_text_is_empty(guest->node_name) ? 0 : op_node_read(pass, guest->node_name, &node, err);
    *ret = *ret || !node.is_ready || node.is_out_of_service ||
           !cc_text_equal(node.epoch, cc_strmap_text(&checkpoint->base.meta.annotations, CC_KEY_NODE_EPOCH));
    return rc;
}

/* The next guest's checkpoints would soon take their place. The newest goes last, since it decides. */
CC_YIELDS static int retire(struct op_pass *pass, const struct cc_guest_status *guest,
                            const struct cc_cocoonsnapshot *newest, struct cc_err *err) {
    int rc = 0;
    for (size_t i = 0; i < pass->snapshots.count && rc == 0; i++)
        if (op_guest_checkpoint_number(guest, pass->snapshots.items[i]) > 0 &&
            pass->snapshots.items[i] != &newest->base)
            rc = op_snapshots_delete(pass, cc_cocoonsnapshot_of(pass->snapshots.items[i]), err);
    return rc != 0 ? rc : op_undo_keep_checkpoint(pass, newest, err);
}

static bool may_have_checkpoint(struct op_pass *pass, const struct cc_guest_status *guest) {
    return op_pass_registry(pass) && !(guest->hibernated && cc_cocoonset_is_suspended(pass->set)) &&
           (pass->set->checkpoints.interval_s > 0 || newest_checkpoint(pass, guest));
}

/* *ret_is_decided: the pod may be created. */
CC_YIELDS static int decide(struct op_pass *pass, struct cc_guest_status *guest, bool *ret_is_decided,
                            struct cc_err *err) {
    const char *vm_name = op_pass_vm_name(pass, guest->pod_name);
    const struct cc_pod *pod;
    int rc = op_pass_find_pod(pass, guest->pod_name, true, &pod, err);
    bool has_pod = pod != NULL, has_tag = false, is_lost = true;
    bool has_checkpoints = may_have_checkpoint(pass, guest);
    /* The create reports a pod that has taken the name. */
    *ret_is_decided = pod && !op_guest_is_in(guest, pod) && !(has_checkpoints && op_pod_is_owned(pass->set, pod));
    if (rc == 0 && !has_pod)
        rc = op_judge_missing_pod(pass, guest, err);
    if (rc == 0 && !has_pod && op_guest_may_resume_any_state(op_guests_find(&pass->guests, guest->pod_name)) &&
        !op_failover_take_turn(pass))
        return 0;
    if (rc == 0 && !has_pod)
        rc = op_discards_keep_deleted(pass, guest->pod_name, err);
    if (rc == 0 && !has_pod && has_checkpoints)
        rc = op_snapshots_list_checkpoints(pass, err);
    if (rc != 0 || has_pod)
        return rc;
    guest = op_guests_find(&pass->guests, guest->pod_name); /* a write may have moved it */
    const struct cc_cocoonsnapshot *newest = newest_checkpoint(pass, guest);
    *ret_is_decided = !newest || cc_cocoonsnapshot_is_ready(newest);
    if (!newest || !*ret_is_decided)
        return newest ? 0 : op_failover_resume(pass, guest->pod_name, err);
    rc = op_has_snapshot(op_pass_registry(pass), vm_name, &has_tag, err);
    if (rc == 0 && !has_tag)
        rc = was_lost(pass, guest, newest, &is_lost, err);
    if (rc != 0)
        return rc;
    bool fits = !op_seed_mismatch(pass, &newest->status.members[0], guest->pod_name, NULL) &&
                op_reclaim_state(&pass->record, vm_name) != OP_VM_DISCARD;
    if (is_lost && fits)
        return op_failover_resume(pass, guest->pod_name, err);
    return has_tag ? 0 : retire(pass, guest, newest, err);
}

static bool may_fail_over(struct op_pass *pass, const struct cc_guest_status *guest) {
    if (op_pods_find(&pass->pods, guest->pod_name) || !op_is_managed_slot(pass->set, guest->pod_name))
        return false;
    return may_have_checkpoint(pass, guest) || (pass->controller->options.virtual_nodes && !guest->hibernated);
}

static bool ends_reconcile(struct op_pass *pass, int rc, const struct cc_err *err) {
    if (rc == CC_CANCELED || rc == CC_CONFLICT || !pass->guests.items)
        return true;
    if (rc != 0) {
        /* Reason FailingOver (Waiting): A request of a failover fails, or the check of a state waits. It is retried. */
        op_pass_wait_for(pass, "FailingOver", "%s", err->msg);
        op_pass_recheck_after(pass, OP_REQUEUE_WAIT_MS);
    }
    return false;
}

int op_step_failover(struct op_pass *pass, struct cc_err *err) {
    if (!pass->set->has_spec)
        return 0;
    int rc = op_release_lost_pods(pass, err);
    if (rc == 0)
        rc = release_pods_without_vm(pass, err);
    for (size_t i = 0; !ends_reconcile(pass, rc, err); i++) {
        if (i >= pass->guests.count || !op_pass_registry(pass))
            return 0;
        const char *pod_name = pass->guests.items[i].pod_name;
        rc = op_failover_check(pass, pod_name, err);
        struct cc_guest_status *guest = rc == 0 ? op_guests_find(&pass->guests, pod_name) : NULL;
        bool is_decided = guest && !may_fail_over(pass, guest);
        if (is_decided)
            continue;
        if (guest) {
            rc = decide(pass, guest, &is_decided, err);
            op_snapshots_list(pass);
        }
        if (rc != 0 || !is_decided) {
            cc_strlist_add(&pass->postponed_pods, &pass->arena, pod_name);
            op_pass_recheck_after(pass, OP_REQUEUE_WAIT_MS);
        }
    }
    return cc_err_wrap(err, "fail over");
}
