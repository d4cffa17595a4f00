#include "guest/state.h"

#include "base/text.h"
#include "meta/epoch.h"
#include "meta/pod_reason.h"
#include "meta/reboot.h"
#include "meta/state_loss.h"
#include "meta/vm_spec.h"

enum op_guest_state op_guest_state_of(const struct cc_pod *pod) {
    if (!pod)
        return OP_GUEST_ABSENT;
    if (cc_object_is_deleting(&pod->base.meta))
        return OP_GUEST_TERMINATING;
    if (cc_pod_is_failed(pod))
        return OP_GUEST_FAILED;
    if (cc_text_is_empty(pod->node_name) && !cc_pod_vm_is_live(pod))
        return OP_GUEST_UNSCHEDULED;
    if (cc_pod_is_hibernating(pod))
        return op_pod_reports_hibernated(pod) ? OP_GUEST_HIBERNATED : OP_GUEST_HIBERNATING;
    return cc_pod_vm_is_live(pod) ? OP_GUEST_RUNNING : OP_GUEST_STARTING;
}

bool op_pod_has_vm(const struct cc_pod *pod) {
    return *cc_pod_annotation(pod, CC_KEY_VM_ID) != '\0';
}

bool op_pod_may_have_run(const struct cc_pod *pod) {
    return op_pod_has_vm(pod) || cc_text_equal(cc_pod_annotation(pod, CC_KEY_LIFECYCLE_STATE), CC_STATE_READY);
}

bool op_pod_boot_is_pending(const struct cc_pod *pod) {
    const char *digest = cc_pod_annotation(pod, CC_KEY_BOOT_FROM);

    return *digest && cc_text_equal(cc_pod_memory(pod).digest, digest) && !op_pod_may_have_run(pod) &&
           cc_pod_reason(pod) != CC_POD_REASON_VM_UNKNOWN &&
           (!*cc_pod_annotation(pod, CC_KEY_BOOTED_FROM) || *cc_pod_annotation(pod, CC_KEY_BOOT_PENDING));
}

bool op_pod_left_without_running(const struct cc_pod *pod) {
    return !op_pod_may_have_run(pod) &&
           (!cc_text_equal(cc_pod_annotation(pod, CC_KEY_LIFECYCLE_STATE), CC_STATE_CREATING) ||
            op_pod_boot_is_pending(pod));
}

bool op_pod_is_marked_for_restore(const struct cc_pod *pod) {
    return cc_flag_is_set(&pod->base.meta.annotations, CC_KEY_RESTORE);
}

bool op_pod_reports_hibernated(const struct cc_pod *pod) {
    return cc_text_equal(cc_pod_annotation(pod, CC_KEY_LIFECYCLE_STATE), CC_STATE_HIBERNATED);
}

enum op_last_vm op_last_vm_of(const struct cc_pod *pod, const char *listed_id) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_state_loss loss;

    if (op_pod_has_vm(pod))
        return cc_pod_has_id_of_lost_vm(pod) ? OP_LAST_VM_VANISHED : OP_LAST_VM_PRESENT;
    if (!cc_state_loss_parse(cc_pod_annotation(pod, CC_KEY_STATE_LOSS), &arena, &loss))
        return OP_LAST_VM_NONE;
    if (*loss.vm_id && !cc_text_is_empty(listed_id) && !cc_text_equal(loss.vm_id, listed_id))
        return OP_LAST_VM_SAVED;
    /* Both times are of the node's clock. */
    return cc_text_equal(loss.cause, CC_LOSS_VM_GONE) && loss.time.ns >= pod->start_time.ns ? OP_LAST_VM_VANISHED
                                                                                            : OP_LAST_VM_NONE;
}

bool op_pod_has_lost_guest(const struct cc_pod *pod) {
    return !cc_pod_is_hibernating(pod) && cc_pod_reason(pod) != CC_POD_REASON_VM_UNKNOWN &&
           op_last_vm_of(pod, NULL) == OP_LAST_VM_VANISHED;
}

/* A pod whose lifecycle state alone is `failed` may still have a VM. */
enum op_save_state op_pod_save_state(const struct cc_pod *pod, int64_t generation) {
    if (!cc_pod_is_managed(pod) || cc_pod_is_failed(pod))
        return OP_SAVE_NOT_NEEDED;
    bool is_reported = op_pod_reports_hibernated(pod) &&
                       cc_generation_of(&pod->base.meta.annotations, CC_KEY_LIFECYCLE_GENERATION) >= generation;
    return is_reported && *cc_pod_annotation(pod, CC_KEY_VM_NAME) ? OP_SAVE_REPORTED : OP_SAVE_PENDING;
}
