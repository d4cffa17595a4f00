#include "provider/ops/wake.h"

#include "base/text.h"
#include "obs/log.h"
#include "provider/host/launch.h"
#include "provider/ops/bring_up.h"
#include "provider/ops/hibernate_recovery.h"
#include "provider/ops/ready.h"
#include "provider/publish/endpoint.h"
#include "provider/publish/events.h"
#include "provider/publish/refresh.h"

int vk_wake_unreported(const struct vk_entry *entry, struct cc_err *err) {
    return cc_err_set(err, CC_UNAVAILABLE,
                      "report the wake of pod %s: the write to the API server failed; it is retried", entry->key);
}

static int wake(struct vk_op *op, struct cc_err *err) {
    struct vk_bring_up work = {.is_restore = true};
    struct vk_entry *entry = op->entry;

    vk_launch_expect(entry);
    vk_refresh_defer_status(entry);
    enum vk_write written = vk_phase_publish(entry, VK_PHASE_CREATING, "");

    /* Event WakeCloneFailed (Warning, Pod): No VM could be started from the snapshot, which is kept. */
    /* The guest belongs to the next pod of that name then, and must not run beside it. */
    if (written == VK_WRITE_POD_GONE)
        return vk_op_fail(op, "WakeCloneFailed", cc_err_set(err, CC_CONFLICT, "pod %s is no longer there", entry->key));
    if (written == VK_WRITE_FAILED)
        return vk_op_fail(op, "WakeCloneFailed", vk_wake_unreported(entry, err));
    /* What is left of the last VM must not describe the new one. */
    if (!vk_endpoint_is_clear(entry) && !vk_endpoint_clear(entry))
        cc_log_warn("old runtime annotations still there at wake", CC_KV("pod", entry->key));
    int rc = vk_bring_up(op, &work, err);

    /* Event Woken (Normal, Pod): The VM was restored, and waits for its address. */
    if (rc == 0)
        vk_event_normal(op->provider, op->pod, "Woken", "cloned from %s", work.label);
    else if (rc != CC_CANCELED)
        vk_count1(op->provider->metrics.wake, "failed");
    /* Event WakePullFailed (Warning, Pod): The snapshot could not be fetched, and is kept. */
    return vk_op_fail(op, work.pull_failed ? "WakePullFailed" : "WakeCloneFailed", rc);
}

/* The wake clears the pod's VM id. If no hibernate has done that, the VM vanished: its last save is pushed and the loss
 * reported first. Without one, the tag may be older than the saved states, which only a new pod resumes from. */
int vk_op_wake(struct vk_op *op, struct cc_err *err) {
    if (vk_awaits_failover(op)) {
        op->is_final = true;
        return vk_op_fail(op, "WakeCloneFailed", vk_leave_to_failover(op, err));
    }
    if (vk_pod_has_id(op->pod) && op->entry->state.phase != VK_PHASE_HIBERNATED && vk_op_find_snapshot(op, err) != 0 &&
        (!op->is_final || (err->code == CC_NOT_FOUND && cc_pod_fails_over(op->pod))))
        return err->code;
    op->is_final = false;
    if (op->entry->vm)
        vk_ready_again(op);
    return op->entry->vm || cc_text_is_empty(op->spec.vm_name) ? 0 : wake(op, err);
}
