#include "provider/ops/recover.h"

#include "base/text.h"
#include "obs/log.h"
#include "provider/guest/guest.h"
#include "provider/host/address.h"
#include "provider/host/vm_owners.h"
#include "provider/ops/check_vm.h"
#include "provider/ops/hibernate_recovery.h"
#include "provider/ops/pre_copy.h"
#include "provider/ops/ready.h"
#include "provider/ops/save.h"
#include "provider/publish/endpoint.h"
#include "provider/publish/events.h"
#include "provider/publish/lifecycle.h"
#include "provider/publish/refresh.h"
#include "provider/state/program.h"
#include "provider/state/transition.h"

/* The pod has no id: a hibernate cleared it and was interrupted before its remove, or a create or wake was reported as
 * failed and left its VM behind. The missing id is what tells the first case from a guest that went down, so it stays
 * missing until that is decided. */
static void adopt_by_name(struct vk_entry *entry) {
    cc_metric_add(entry->provider->metrics.adopt_by_name, 1, NULL);
    if (vk_entry_wants_hibernate(entry))
        return;
    if (!vk_vm_is_running(entry->vm)) {
        vk_entry_set_vm_state(entry, VK_VM_SAVED);
        return;
    }
    if (vk_phase_is_failed(entry->state.phase))
        vk_phase_publish(entry, VK_PHASE_CREATING, "");
    vk_endpoint_show(entry);
}

int vk_op_adopt(struct vk_op *op, struct cc_err *err) {
    const struct vk_vm *vm = op->request->vm;
    struct vk_entry *entry = op->entry;

    cc_ignore(err, "writes that fail are repeated");
    vk_entry_track(entry, op->pod);
    vk_lifecycle_inherit(entry);
    vk_endpoint_inherit(entry);
    if (!vm)
        return 0;
    vk_guest_note_found(entry, op->pod);
    vk_entry_bind(entry, vm, vk_setup_of_found(op->pod, vm));
    vk_owners_note(entry);
    vk_program_inherit(entry);
    entry->vnc_port = op->request->vnc_port;
    if (cc_text_is_empty(vm->ip) && cc_text_equal(cc_pod_annotation(op->pod, CC_KEY_VM_ID), vm->id))
        vk_address_remember(entry, op->pod->pod_ip); /* not the annotation, which a user can write */
    if (op->type->control == VK_CONTROL_FULL && !vk_pod_has_id(op->pod)) {
        adopt_by_name(entry);
    } else if (op->type->drop_nic && vm->nic_count == 0 && cc_text_is_empty(vm->mac) && vk_vm_is_running(vm) &&
               entry->state.phase == VK_PHASE_READY) {
        /* A save for a shutdown was interrupted. The steps towards ready give the NIC back. */
        vk_phase_publish(entry, VK_PHASE_CREATING, "");
    } else if (op->type->control == VK_CONTROL_RUN_ONLY) {
        vk_endpoint_show(entry);
    } else if (op->type->control == VK_CONTROL_NONE && entry->state.phase != VK_PHASE_READY) {
        vk_entry_set_phase(entry, VK_PHASE_CREATING, "");
        vk_entry_set_phase(entry, VK_PHASE_READY, ""); /* the startup publishes it after the first probe */
    }
    return 0;
}

static void announce(struct vk_op *op, const char *name) {
    cc_log_info("resuming after restart", CC_KV("pod", op->entry->key), CC_KV("op", name));
    vk_count1(op->provider->metrics.startup_resume, name);
    /* Event ResumedAfterRestart (Normal, Pod): vk-cocoon was restarted during an operation, and continues it. */
    vk_event_normal(op->provider, op->pod, "ResumedAfterRestart", "op=%s", name);
}

int vk_op_resume_hibernate(struct vk_op *op, struct cc_err *err) {
    announce(op, "hibernate");
    return vk_op_retry_hibernate(op, err);
}

const char *vk_resumed_setup_name(enum vk_setup setup, const struct vk_guest_type *type) {
    if (setup == VK_SETUP_PENDING || setup == VK_SETUP_FAILED)
        return "post_clone";
    return setup == VK_SETUP_UNKNOWN && type->drop_nic ? "classify_drop_nic" : "ready_wait";
}

int vk_op_resume_setup(struct vk_op *op, struct cc_err *err) {
    struct vk_entry *entry = op->entry;

    op->origin = "reconcile";
    announce(op, vk_resumed_setup_name(entry->state.setup, op->type));
    /* The `vm hibernate` of the last process may still be running, and stop the VM. */
    if (entry->state.phase == VK_PHASE_HIBERNATING) {
        vk_save_discard(op);
        cc_ignore(vk_op_check_vm(op, err), "it has no error");
    }
    if (entry->state.vm != VK_VM_UP)
        return 0;
    if (entry->state.phase == VK_PHASE_FAILED_SETUP || entry->state.phase == VK_PHASE_CREATING)
        vk_lifecycle_echo(entry);
    else
        vk_phase_publish(entry, VK_PHASE_CREATING, "");
    vk_ready_begin(op, VK_STEP_NIC, false);
    entry->held_until = cc_mono_add_ms(cc_now_mono(), VK_IP_WAIT_MS);
    return 0;
}

int vk_op_recover(struct vk_op *op, struct cc_err *err) {
    cc_ignore(err, "the steps towards ready report their own failures");
    if (op->type->control == VK_CONTROL_FULL)
        vk_save_discard(op);
    vk_ready_again(op);
    return 0;
}

/* A start would cold-boot the VM over its snapshot, and a remove could lose it: find out why it is down first. */
int vk_op_undo_hibernate(struct vk_op *op, struct cc_err *err) {
    int rc = vk_hibernate_undo(op, err);

    if (rc != 0 || op->entry->state.vm != VK_VM_UP)
        return rc;
    op->origin = "reconcile";
    return vk_op_recover(op, err);
}

int vk_op_echo(struct vk_op *op, struct cc_err *err) {
    struct vk_entry *entry = op->entry;

    cc_ignore(err, "a write that fails is repeated");
    vk_pre_copy_recover(op);
    vk_lifecycle_echo(entry);
    if (op->event != VK_ON_RESTART)
        vk_count_lifecycle(op->provider, "update", "skipped", "noop");
    /* A step that came due while the pod asked for a hibernate was skipped. */
    if (entry->state.step != VK_STEP_NONE && !vk_inbox_expects(entry, VK_ON_STEP))
        vk_inbox_post(entry, VK_ON_STEP);
    return 0;
}
