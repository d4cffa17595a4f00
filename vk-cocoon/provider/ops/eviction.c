#include "provider/ops/eviction.h"

#include "api/cocoonpool.h"
#include "base/text.h"
#include "meta/state_loss.h"
#include "meta/vm_name.h"
#include "oci/reference.h"
#include "provider/guest/guest.h"
#include "provider/monitor/push_queue.h"
#include "provider/ops/hibernate_recovery.h"
#include "provider/ops/live_pod.h"
#include "provider/ops/pod_set.h"
#include "provider/ops/tag.h"
#include "provider/publish/endpoint.h"
#include "provider/publish/events.h"
#include "provider/publish/lifecycle.h"
#include "provider/publish/loss.h"
#include "provider/publish/saved_pod.h"
#include "provider/state/busy.h"
#include "provider/state/names.h"
#include "provider/state/transition.h"

#define WARNING_PAUSE_MS 600000 /* events expire after an hour */
#define OPERATOR_WAIT_MS 60000  /* longer than a request to the registry may take */

static int hold(struct vk_op *op, const char *why, struct cc_err *err) {
    op->is_held = true;
    return vk_busy(err, cc_err_set(err, CC_UNAVAILABLE, "hibernate operation still in flight for pod %s: %s",
                                   op->entry->key, why));
}

static void use_pod(struct vk_op *op, const struct cc_pod *take_pod) {
    cc_pod_unref(op->pod);
    op->pod = take_pod;
    cc_vm_spec_parse(&take_pod->base.meta.annotations, &op->spec);
}

static bool has_set(const struct vk_op *op) {
    return !cc_text_is_empty(cc_owner_set(&op->pod->base.meta));
}

/* --- whether ------------------------------------------------------------------------------------------------------ */

/* The pod's policy is the operator's copy of the set's, and may be out of date. */
static int confirm_discard(struct vk_op *op, struct cc_err *err) {
    bool keeps = false;

    if (!cc_pod_is_discarded_by_eviction(op->pod) ||
        cc_flag_is_set(&op->pod->base.meta.annotations, CC_KEY_DISCARD_SNAPSHOT))
        return 0;
    if (vk_set_keeps_evicted_guests(op, &keeps, err) != 0)
        return err->code;
    return keeps ? hold(op, "the operator has not yet copied the set's disruptionPolicy to the pod", err) : 0;
}

/* The set is read first: one that was deleted with `--cascade=orphan` has released its pods before it went. */
static int is_still_evicted(struct vk_op *op, bool *ret, struct cc_err *err) {
    const struct cc_pod *live = NULL;
    bool is_set_going = vk_set_is_going(op);
    int rc = vk_pod_read(op, &live, err);

    /* A pod that was deleted by force no longer owns its tag. */
    if (rc != 0)
        return rc == CC_CONFLICT ? 0 : rc;
    use_pod(op, live);
    *ret = vk_pod_is_evicted(live) && !(is_set_going && has_set(op));
    return confirm_discard(op, err);
}

/* A guest that is down still has its disk, and a create that failed may have left one running. */
static bool has_guest(struct vk_op *op) {
    return op->entry->vm || vk_pod_has_id(op->pod) || op->type->may_run(op->provider, op->spec.vm_name);
}

static int keep_running(struct vk_op *op, struct cc_err *err) {
    if (!cc_mono_is_before(cc_now_mono(), op->entry->next_eviction_warning)) {
        op->entry->next_eviction_warning = cc_mono_add_ms(cc_now_mono(), WARNING_PAUSE_MS);
        /* Event HibernateUnsupported (Warning, Pod): A macOS guest is asked to hibernate or is evicted, or a guest has
         * too many layers. */
        vk_event_warn(op->provider, op->pod, "HibernateUnsupported",
                      "eviction: macOS guest %s cannot be hibernated, so it keeps running and the pod stays "
                      "Terminating; to delete the guest, set spec.disruptionPolicy: discard on the CocoonSet",
                      op->spec.vm_name);
    }
    return hold(op, "the guest cannot be hibernated", err);
}

static bool is_disrupted(const struct cc_pod *pod) {
    return vk_pod_is_evicted(pod) || cc_pod_is_discarded_by_eviction(pod);
}

/* A plain delete gives up the VM that the pod shows. Another one may have started since, and after an eviction that the
 * watch has not delivered. */
static bool may_have_newer_vm(const struct vk_op *op) {
    const struct vk_vm *vm = op->entry->vm;

    if (!cc_text_equal(cc_pod_annotation(op->pod, CC_KEY_DISRUPTION_POLICY), CC_DISRUPTION_HIBERNATE))
        return false;
    return vm ? !cc_text_equal(vm->id, cc_pod_annotation(op->pod, CC_KEY_VM_ID))
              : vk_named_find(op->provider, op->spec.vm_name, false) != NULL;
}

int vk_eviction_decide(struct vk_op *op, bool *ret, struct cc_err *err) {
    struct vk_entry *entry = op->entry;
    bool may_be = entry->is_evicted || is_disrupted(op->pod) || is_disrupted(vk_entry_newest(entry, op->pod)) ||
                  may_have_newer_vm(op);

    *ret = false;
    if (!may_be || entry->state.deletion != VK_DELETION_NONE || cc_text_is_empty(op->spec.vm_name))
        return 0;
    if (is_still_evicted(op, ret, err) != 0)
        return err->code;
    if (*ret && op->type->control == VK_CONTROL_RUN_ONLY) {
        *ret = false;
        return has_guest(op) ? keep_running(op, err) : 0;
    }
    if (!*ret)
        vk_entry_set_evicted(entry, false);
    return 0;
}

/* --- how ---------------------------------------------------------------------------------------------------------- */

/* A pod whose create has failed is not tracked, and neither is one without a VM after a restart. */
static void track(struct vk_op *op, const struct vk_vm *vm) {
    struct vk_entry *entry = op->entry;
    bool was_tracked = entry->pod != NULL;

    vk_entry_track(entry, op->pod);
    if (!entry->intent.uid)
        vk_lifecycle_inherit(entry);
    if (!was_tracked)
        vk_endpoint_inherit(entry);
    use_pod(op, cc_pod_ref(entry->pod));
    if (!vm || entry->vm)
        return;
    vk_entry_bind(entry, vm, vk_setup_of_found(entry->pod, vm));
    /* Beside a VM that is down, the missing id is what tells an interrupted remove. */
    if (vk_vm_is_running(vm))
        vk_endpoint_show(entry);
}

/* Only UPDATE joins the queue without a call of the CLI. */
static enum vk_pod_event first_event(const struct vk_entry *entry) {
    if (entry->state.phase == VK_PHASE_HIBERNATING)
        return VK_ON_RESTART; /* no hibernate of this process is under way, so it is one of the last */
    return vk_vm_is_running(entry->vm) && !vk_phase_is_failed(entry->state.phase) ? VK_ON_UPDATE : VK_ON_RETRY;
}

/* A pod without an id has not resumed its guest. A local copy beside a registry is then older than the tag, or of an
 * earlier guest of that name, and must not be pushed. */
static bool may_lack_snapshot(const struct vk_op *op) {
    enum vk_phase phase = op->entry->state.phase;

    if (op->entry->vm || phase == VK_PHASE_HIBERNATED || vk_pod_is_untouched(op->pod))
        return false;
    return vk_pod_has_id(op->pod) || phase == VK_PHASE_HIBERNATING || !vk_registry(op->provider);
}

/* The operator judges by the pod's last version whether the guest was hibernated. */
static bool is_published(struct vk_entry *entry) {
    vk_loss_flush(entry);
    if (entry->state.phase != VK_PHASE_HIBERNATED)
        return true;
    return (!entry->published.endpoint || vk_endpoint_clear(entry)) && vk_lifecycle_flush(entry) != VK_WRITE_FAILED;
}

static bool has_patience(struct vk_entry *entry) {
    if (entry->operator_wait_ends.ns == 0)
        entry->operator_wait_ends = cc_mono_add_ms(cc_now_mono(), OPERATOR_WAIT_MS);
    return cc_mono_is_before(cc_now_mono(), entry->operator_wait_ends);
}

/* The operator either deletes an unclaimed set or gives it to a claim, and the set's version decides between the two.
 * Only an operator that does so sets the label. */
static bool is_about_to_be_replaced(struct vk_op *op) {
    return op->entry->vm && cc_strmap_has(&op->pod->base.meta.labels, CC_KEY_POOL_NAME) && has_patience(op->entry) &&
           vk_set_is_unclaimed(op);
}

/* The operator deletes the tag of a guest that has resumed. If that is under way, it could delete the next push. An
 * operator that records the eviction has finished; one that stays silent is taken to be down. The guest keeps running.
 */
static int wait_for_operator(struct vk_op *op, struct cc_err *err) {
    struct vk_entry *entry = op->entry;
    struct vk_tag tag;

    if (!vk_registry(op->provider) || !entry->vm || !has_set(op) || cc_pod_is_hibernating(op->pod) ||
        cc_flag_is_set(&op->pod->base.meta.annotations, CC_KEY_EVICTION_RECORDED))
        return 0;
    if (!has_patience(entry))
        return 0;
    if (vk_tag_look_up(op, CC_TAG_HIBERNATE, &tag, err) != 0)
        return cc_err_wrap(err, "reach the registry before vm %s is stopped", op->spec.vm_name);
    return tag.is_present ? hold(op, "the operator may be deleting the tag of its last resume", err) : 0;
}

/* A pod may be created, evicted and hibernated while no operator runs. Once it is gone nothing would name its tag. */
static int wait_until_known(struct vk_op *op, struct cc_err *err) {
    bool is_known = false;

    if (!vk_registry(op->provider) || op->entry->state.phase != VK_PHASE_HIBERNATED || !has_set(op) ||
        cc_flag_is_set(&op->pod->base.meta.annotations, CC_KEY_EVICTION_RECORDED))
        return 0;
    if (vk_set_knows_guest(op, &is_known, err) != 0)
        return err->code;
    return is_known ? 0 : hold(op, "the operator has not yet recorded the guest", err);
}

/* The pod may be deleted by force during the wait. */
static int wait_for_record_of_node(struct vk_op *op, struct cc_err *err) {
    cc_ignore(vk_saved_pod_publish(op->entry), "the next attempt of the delete repeats it");
    return hold(op, "the operator has not yet recorded the node that has the snapshot", err);
}

/* Once the pod is gone, only the set tells the operator that the guest was lost, and not deleted. The eviction may have
 * been recorded before the loss, so the set's status has to show that too. */
static int wait_until_loss_is_known(struct vk_op *op, struct cc_err *err) {
    bool is_unknown = false;

    if (!vk_registry(op->provider) || op->entry->state.phase == VK_PHASE_HIBERNATED || !has_set(op) ||
        !vk_pod_has_id(op->pod) || !cc_pod_fails_over(op->pod))
        return 0;
    if (!cc_flag_is_set(&op->pod->base.meta.annotations, CC_KEY_EVICTION_RECORDED))
        is_unknown = !vk_set_is_replaced(op);
    else if (cc_pod_has_id_of_lost_vm(op->entry->pod) && vk_set_expects_running_guest(op, &is_unknown, err) != 0)
        return err->code;
    return is_unknown ? hold(op, "the operator has not yet recorded the eviction of a guest that is lost", err) : 0;
}

int vk_eviction_advance(struct vk_op *op, const struct vk_vm *vm, struct cc_err *err) {
    struct vk_entry *entry = op->entry;
    bool is_new = !entry->is_evicted;

    track(op, vm);
    if (is_new && entry->state.phase != VK_PHASE_HIBERNATING && is_about_to_be_replaced(op))
        return hold(op, "its pool is about to replace the unclaimed guest", err);
    /* A hibernate that the last process began has passed this point. */
    if (is_new && entry->state.phase != VK_PHASE_HIBERNATING && wait_for_operator(op, err) != 0)
        return err->code;
    vk_entry_set_evicted(entry, true);
    if (may_lack_snapshot(op) && vk_op_find_snapshot(op, err) != 0 && !op->is_final)
        return err->code;
    if (entry->vm) {
        if (!vk_push_slot_is_awaited(entry) && (is_new || !vk_inbox_expects(entry, VK_ON_RETRY)))
            vk_inbox_post(entry, first_event(entry));
        return hold(op, "the guest is not hibernated yet", err);
    }
    if (!is_published(entry))
        return cc_err_set(err, CC_UNAVAILABLE, "the state of evicted pod %s could not be written", entry->key);
    if (!vk_registry(op->provider) && entry->state.phase == VK_PHASE_HIBERNATED && has_set(op) &&
        !cc_flag_is_set(&op->pod->base.meta.annotations, CC_KEY_KEEP_SNAPSHOT) && !vk_set_is_replaced(op))
        return wait_for_record_of_node(op, err);
    if (wait_until_loss_is_known(op, err) != 0)
        return err->code;
    return wait_until_known(op, err);
}
