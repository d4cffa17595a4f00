#include "provider/ops/shutdown.h"

#include "obs/log.h"
#include "provider/host/space_rule.h"
#include "provider/host/vms.h"
#include "provider/monitor/push_queue.h"
#include "provider/ops/save.h"
#include "provider/state/transition.h"

#define POLL_MS 50

/* --- one pod ------------------------------------------------------------------------------------------------------ */

/* The snapshot goes to the tag if the pod is evicted or hibernated before the VM runs again, so it has the NICs of a
 * hibernate. A restore in place gives the NIC back on its way to ready. */
static int save(struct vk_op *op, struct cc_err *err) {
    struct vk_guest guest cc_cleanup(vk_guest_done) = {0};
    struct cc_err why = {0};
    int rc = vk_guest_inspect(op->provider, op->spec.vm_name, op->vm_id, &guest, err);

    if (rc != 0 || !guest.is_running)
        return rc;
    vk_entry_set_vm_state(op->entry, VK_VM_UP);
    bool is_nic_dropped = op->type->drop_nic && op->type->drop_nic(op->entry, &why) == 0;

    /* After the reboot, the snapshot of a guest that ran on would not be known to be its last state. */
    if (vk_save_take(op, false, err) == 0)
        return 0;
    /* A call that reports an error may have worked. */
    vk_guest_done(&guest);
    if (vk_guest_inspect(op->provider, op->spec.vm_name, op->vm_id, &guest, &why) == 0 && vk_guest_is_saved(&guest))
        return 0;
    if (guest.is_running && is_nic_dropped)
        op->type->restore_nic(op->entry);
    return err->code;
}

int vk_op_save_for_shutdown(struct vk_op *op, struct cc_err *err) {
    struct vk_entry *entry = op->entry;
    int rc = 0;

    vk_push_slot_release(entry);
    if (entry->vm && entry->state.deletion == VK_DELETION_NONE)
        rc = op->type->control == VK_CONTROL_FULL
                 ? save(op, err)
                 : cc_err_set(err, CC_UNSUPPORTED, "this kind of guest cannot be hibernated");
    if (rc == 0)
        entry->shutdown = VK_SHUTDOWN_SAFE;
    else
        cc_log_warn("guest not saved before the host shuts down", CC_KV("pod", entry->key), CC_KV("error", err->msg));
    return 0;
}

/* --- all of them -------------------------------------------------------------------------------------------------- */

/* A guest that is stopped for its push is safe, since nothing is rolled back any more. */
static bool is_at_risk(const struct vk_entry *entry) {
    return entry->vm && cc_pod_is_managed(entry->pod) && entry->shutdown != VK_SHUTDOWN_SAFE &&
           !(entry->state.vm == VK_VM_SAVED && entry->stopped_at_save);
}

static bool is_saving(const struct vk_entry *entry) {
    return vk_inbox_expects(entry, VK_ON_SHUTDOWN) || entry->inbox.action == VK_ACTION_SAVE_FOR_SHUTDOWN;
}

/* False when there is nothing left to wait for. A worker that is busy with something else takes none of the places. */
static bool request_saves(struct vk_provider *provider) {
    size_t saving = 0;
    bool is_pending = false;

    for (const struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next)
        saving += entry->inbox.action == VK_ACTION_SAVE_FOR_SHUTDOWN;
    for (struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next) {
        enum vk_action action = entry->inbox.action;
        bool is_new = is_at_risk(entry) && entry->shutdown == VK_SHUTDOWN_NONE;

        vk_inbox_interrupt(entry, VK_INTERRUPT_PULL);
        vk_inbox_interrupt(entry, VK_INTERRUPT_SETUP);
        vk_inbox_interrupt(entry, VK_INTERRUPT_PRE_COPY);
        if (is_new && saving < VK_PARALLEL) {
            entry->shutdown = VK_SHUTDOWN_REQUESTED;
            vk_inbox_post(entry, VK_ON_SHUTDOWN);
            saving += action == VK_ACTION_NONE;
        }
        /* A create or a wake that is under way may yet make a VM. */
        is_pending = is_pending || is_new || (is_at_risk(entry) && is_saving(entry)) || action == VK_ACTION_CREATE ||
                     action == VK_ACTION_WAKE;
    }
    return is_pending;
}

CC_YIELDS static void save_the_rest(struct vk_provider *provider) {
    for (struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next)
        if (entry->shutdown == VK_SHUTDOWN_REQUESTED && !is_saving(entry))
            entry->shutdown = VK_SHUTDOWN_NONE;
    while (request_saves(provider) && cc_sleep_ms(POLL_MS, NULL) == 0)
        continue;
}

size_t vk_shutdown_save_all(struct vk_provider *provider) {
    bool is_space_on_loan = vk_space_has_temporary_claim(provider);
    size_t unsaved = 0;

    provider->is_quiet = provider->is_shutting_down = true;
    save_the_rest(provider);
    /* Failed saves are tried again, because a capture's save cannot be interrupted, and may have held the space that
     * they needed. That capture has ended by now, since the shutdown of its own guest had to wait for it. */
    if (is_space_on_loan && !cc_fiber_is_canceled())
        save_the_rest(provider);
    for (const struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next)
        unsaved += is_at_risk(entry);
    return unsaved;
}
