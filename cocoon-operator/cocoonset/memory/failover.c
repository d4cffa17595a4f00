#include "cocoonset/memory/failover.h"

#include "base/text.h"
#include "cocoonset/memory/checkpoints.h"
#include "cocoonset/memory/losses.h"
#include "cocoonset/memory/lost_pods.h"
#include "cocoonset/memory/memory.h"
#include "cocoonset/memory/recorded_base.h"
#include "cocoonset/memory/seed.h"
#include "cocoonset/memory/undo.h"
#include "cocoonset/memory/user_captures.h"
#include "cocoonset/pass/node_state.h"
#include "cocoonset/pass/pod_writes.h"
#include "cocoonset/pass/snapshots.h"
#include "guest/reclaim.h"
#include "meta/state_loss.h"
#include "meta/vm_spec.h"
#include "obs/log.h"
#include "store/tags.h"

/* --- the node ----------------------------------------------------------------------------------------------------- */

/* Its node has come back without the VM and refuses to boot a fresh one. Only a new pod resumes from a checkpoint.
 * For a pod without the mark, the node may have started a VM that it could not report yet. The pod's
 * Ready condition may still be from before the loss. */
CC_YIELDS static int release_if_vm_is_lost(struct op_pass *pass, const struct cc_pod *pod, struct cc_err *err) {
    if (!cc_pod_is_checkpointed(pod) || cc_object_is_deleting(&pod->base.meta) || !cc_pod_is_lifecycle_failed(pod) ||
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

/* Those of its earlier pods count too: it may have lost the tag that it resumed from before it got one in this pod. */
static int64_t number_for(const struct cc_object *object, const struct cc_guest_status *guest) {
    const struct cc_cocoonsnapshot *snapshot = cc_cocoonsnapshot_of(object);
    int64_t number = op_checkpoint_number(snapshot, guest->pod_name);
    const char *of = cc_strmap_text(&object->meta.annotations, CC_KEY_CHECKPOINT_GUEST);
    return number > 0 && (cc_text_equal(snapshot->planned[0].pod_uid, guest->pod_uid) ||
                          (*of && cc_text_equal(of, op_guest_id(guest))))
               ? number
               : 0;
}

/* The one with the highest number below that which has not failed; NULL = none. */
static const struct cc_cocoonsnapshot *newest_below(const struct op_pass *pass, const struct cc_guest_status *guest,
                                                    int64_t limit) {
    const struct cc_cocoonsnapshot *newest = NULL;
    for (size_t i = 0; i < pass->snapshots.count; i++) {
        const struct cc_object *object = pass->snapshots.items[i];
        int64_t number = number_for(object, guest);
        if (number > (newest ? number_for(&newest->base, guest) : 0) && number < limit &&
            !cc_text_equal(cc_cocoonsnapshot_of(object)->status.phase, CC_SNAPSHOT_FAILED))
            newest = cc_cocoonsnapshot_of(object);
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
    *ret = is_expected || op_loss_is_reported_gone(pass, guest);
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
        if (number_for(pass->snapshots.items[i], guest) > 0 && pass->snapshots.items[i] != &newest->base)
            rc = op_snapshots_delete(pass, cc_cocoonsnapshot_of(pass->snapshots.items[i]), err);
    return rc != 0 ? rc : op_undo_keep_checkpoint(pass, newest, err);
}

CC_YIELDS static int report(struct op_pass *pass, struct cc_guest_status *guest, const char *vm_name,
                            const struct cc_cocoonsnapshot *checkpoint, struct cc_err *err) {
    op_loss_record_failover(pass, guest, vm_name, CC_LOSS_CHECKPOINT,
                            cc_arena_printf(&pass->arena, "checkpoint %s", checkpoint->base.meta.name),
                            checkpoint->status.members[0].time);
    guest->hibernated = true;
    return op_losses_store(pass, err);
}

/* If the positions have no order, the base is newer than an earlier VM's checkpoint, because the lost VM resumed from
 * the base. */
static bool is_base_newer(const struct op_recorded_base *base, const struct op_offer *checkpoint) {
    enum cc_order order = cc_position_compare(&base->position, &checkpoint->position);
    return base->snapshot.manifest &&
           (order == CC_ORDER_NEWER || (order == CC_ORDER_UNKNOWN && !checkpoint->is_of_lost_vm));
}

/* The sources other than checkpoints that have not been tried yet. */
struct others {
    struct op_recorded_base base;
    struct op_user_capture *capture;
    bool is_decided; /* one of them was usable, or :hibernate is newer */
};

static void others_done(struct others *others) {
    op_recorded_base_done(&others->base);
}

/* Tries the sources that are newer than the checkpoint with this member and offer, or all sources if those are NULL. A
 * write may move the entries of pass->guests in memory. */
CC_YIELDS static int resume_newer(struct op_pass *pass, const char *pod_name, struct others *others,
                                  const struct cc_snapshot_member *member, const struct op_offer *offer,
                                  struct cc_err *err) {
    struct op_recorded_base *base = &others->base;
    int rc = 0;
    while (rc == 0 && !others->is_decided) {
        struct cc_guest_status *guest = op_guests_find(&pass->guests, pod_name);
        const struct op_user_capture *capture = others->capture;
        bool has_base = offer ? is_base_newer(base, offer) : base->snapshot.manifest != NULL;
        bool has_capture = capture && (!offer || op_user_capture_is_newer(capture, member, &offer->position));
        if (has_capture && (!has_base || cc_position_compare(&base->position, &capture->position) != CC_ORDER_NEWER)) {
            others->capture = capture->older;
            rc = op_user_capture_resume(pass, guest, capture, &others->is_decided, err);
        } else if (has_base) {
            rc = op_recorded_base_resume(pass, guest, base, err);
            others->is_decided = base->snapshot.manifest != NULL;
        } else {
            break;
        }
    }
    return rc;
}

/* Tries every source, the newest first, and skips those that the registry has lost. */
CC_YIELDS static int resume(struct op_pass *pass, struct cc_guest_status *guest, const char *vm_name,
                            struct cc_err *err) {
    const char *pod_name = guest->pod_name;
    struct others others cc_cleanup(others_done) = {0};
    int rc = op_recorded_base_read(pass, guest, &others.base, err);
    if (rc == 0)
        rc = op_user_captures_read(pass, guest, &others.capture, err);
    if (rc != 0)
        return rc;
    for (const struct cc_cocoonsnapshot *checkpoint = newest_below(pass, guest, INT64_MAX);
         checkpoint && cc_cocoonsnapshot_is_ready(checkpoint);
         checkpoint = newest_below(pass, guest, number_for(&checkpoint->base, guest))) {
        const struct op_seed seed = {&checkpoint->status.members[0], guest->pod_name, vm_name};
        struct op_offer offer = {OP_OFFER_CHECKPOINT, op_seed_mark(pass, checkpoint, CC_KIND_CHECKPOINT),
                                 cc_strmap_text(&checkpoint->base.meta.annotations, CC_KEY_SUPERSEDES),
                                 .is_of_lost_vm =
                                     !guest->hibernated && cc_text_equal(seed.member->vm_id, guest->vm_id)};
        struct op_choice choice = {0};
        rc = op_checkpoint_position(pass, checkpoint, &offer.position, err);
        if (rc == 0)
            rc = resume_newer(pass, pod_name, &others, seed.member, &offer, err);
        if (rc != 0 || others.is_decided)
            return rc;
        guest = op_guests_find(&pass->guests, pod_name); /* a write may have moved it */
        rc = op_memory_choose(pass, guest->pod_name, vm_name, (struct op_source_facts){.offer = offer}, &choice, err);
        if (rc != 0 ||
            (choice.source != OP_SOURCE_OFFER && (choice.source != OP_SOURCE_OFFER_COPIED || guest->hibernated)))
            return rc;
        rc = choice.source == OP_SOURCE_OFFER ? op_seed_write(pass, checkpoint, &seed, &offer, err) : 0;
        if (!cc_snapshot_is_unusable(rc, err))
            return rc != 0 ? rc : report(pass, guest, vm_name, checkpoint, err);
        cc_log_warn("checkpoint cannot be used", CC_KV("name", checkpoint->base.meta.name), CC_KV("error", err->msg));
    }
    return resume_newer(pass, pod_name, &others, NULL, NULL, err);
}

static bool may_have_checkpoint(struct op_pass *pass, const struct cc_guest_status *guest) {
    return op_pass_registry(pass) && !(guest->hibernated && cc_cocoonset_is_suspended(pass->set)) &&
           (pass->set->checkpoints.interval_s > 0 || newest_below(pass, guest, INT64_MAX));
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
    if (rc == 0 && !has_pod && has_checkpoints)
        rc = op_snapshots_list_checkpoints(pass, err);
    if (rc != 0 || has_pod)
        return rc;
    guest = op_guests_find(&pass->guests, guest->pod_name); /* a write may have moved it */
    const struct cc_cocoonsnapshot *newest = newest_below(pass, guest, INT64_MAX);
    *ret_is_decided = !newest || cc_cocoonsnapshot_is_ready(newest);
    if (!newest || !*ret_is_decided)
        return newest ? 0 : resume(pass, guest, vm_name, err);
    rc = op_has_snapshot(op_pass_registry(pass), vm_name, &has_tag, err);
    if (rc == 0 && !has_tag)
        rc = was_lost(pass, guest, newest, &is_lost, err);
    if (rc != 0)
        return rc;
    bool fits = !op_seed_mismatch(pass, &newest->status.members[0], guest->pod_name, NULL) &&
                op_reclaim_state(&pass->record, vm_name) != OP_VM_DISCARD;
    if (is_lost && fits)
        return resume(pass, guest, vm_name, err);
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
        op_pass_wait_for(pass, "FailingOver", "%s", err->msg);
        op_pass_recheck_after(pass, OP_REQUEUE_WAIT_MS);
    }
    return false;
}

int op_step_failover(struct op_pass *pass, struct cc_err *err) {
    if (!pass->set->has_spec)
        return 0;
    int rc = op_release_lost_pods(pass, err);
    if (rc == 0 && op_pass_registry(pass) && pass->set->checkpoints.interval_s > 0)
        rc = release_pods_without_vm(pass, err);
    for (size_t i = 0; !ends_reconcile(pass, rc, err); i++) {
        if (i >= pass->guests.count || !op_pass_registry(pass))
            return 0;
        struct cc_guest_status *guest = &pass->guests.items[i];
        const char *pod_name = guest->pod_name;
        bool is_decided = !may_fail_over(pass, guest);
        if (is_decided) {
            rc = 0;
            continue;
        }
        rc = decide(pass, guest, &is_decided, err);
        op_snapshots_list(pass);
        if (rc != 0 || !is_decided) {
            cc_strlist_add(&pass->postponed_pods, &pass->arena, pod_name);
            op_pass_recheck_after(pass, OP_REQUEUE_WAIT_MS);
        }
    }
    return cc_err_wrap(err, "fail over");
}
