#include "provider/host/space_relief.h"

#include "base/text.h"
#include "obs/log.h"
#include "provider/host/space_rule.h"
#include "provider/host/vms.h"

#define POLL_MS 1000
#define TURN_MS 120000
#define IDLE_FACTOR 20 /* after a turn, a guest also waits this many times the turn's duration */

/* Until the pod is annotated with the VM's id, the snapshot still counts as the guest's state and must stay. */
static bool is_handed_out(const struct vk_entry *entry) {
    return entry->vm && entry->state.vm == VK_VM_UP && entry->observed &&
           cc_text_equal(cc_pod_annotation(entry->observed, CC_KEY_VM_ID), entry->vm->id);
}

/* Removes the local snapshot from which a running guest has resumed, which its next save would replace anyway. The VM
 * is inspected after the snapshot, and the snapshot is removed by its id, so a save that begins meanwhile keeps its
 * result. */
CC_YIELDS static int remove_earlier_save(struct vk_entry *entry, const struct vk_vm *known, struct cc_err *err) {
    struct vk_provider *provider = entry->provider;
    const struct vk_runtime *runtime = &provider->options.runtime;
    struct vk_snapshot_record *copy cc_cleanup(vk_snapshot_record_free_p) = NULL;
    struct vk_guest guest cc_cleanup(vk_guest_done) = {0};
    int rc = vk_snapshot_inspect(provider, known->name, &copy, err);

    if (rc == 0 && copy)
        rc = runtime->ops->inspect(runtime->ctx, known->id, &guest.vm, err);
    if (rc != 0 || !copy)
        return rc;
    enum vk_save save = vk_save_classify(copy->description, known->id, guest.vm->started);

    if (save == VK_SAVE_FINAL || save == VK_SAVE_LIVE || !vk_vm_is_running(guest.vm) || !is_handed_out(entry) ||
        vk_snapshot_is_needed(provider, known->name))
        return 0;
    cc_log_info("the host is short of space, so the snapshot of a guest that has resumed is removed",
                CC_KV("vm", known->name));
    return vk_snapshot_remove(provider, copy->id, err);
}

/* Compacting only frees parts of the bases, so bases that were pushed before still count as pushed. */
CC_YIELDS static int compact(struct vk_entry *entry, const struct vk_vm *vm, int64_t *ret_used, struct cc_err *err) {
    const struct vk_disk_space *port = &entry->provider->options.disk_space;
    struct vk_guest_disk before, after;

    if (!vk_space_describe(entry->provider, vm, &before) || before.base_bytes == 0)
        return 0;
    int rc = port->ops->compact(port->ctx, vm->id, ret_used, err);

    if (entry->space.pushed_bases == before.bases && vk_space_describe(entry->provider, vm, &after) &&
        after.file == before.file)
        entry->space.pushed_bases = after.bases;
    return rc == CC_UNSUPPORTED ? 0 : rc;
}

int64_t vk_space_relieve(struct vk_entry *entry) {
    struct cc_mono start = cc_now_mono();
    struct cc_err err = {0};
    int64_t used = INT64_MAX;

    if (!is_handed_out(entry))
        return used;
    const struct vk_vm *vm = vk_vm_ref(entry->vm);
    CC_DEADLINE_MS(TURN_MS);

    vk_entry_pin(entry)->space.next_relief = cc_mono_add_ms(start, TURN_MS);
    if (remove_earlier_save(entry, vm, &err) != 0 && !cc_fiber_is_canceled())
        cc_log_warn("snapshot of a guest that has resumed not removed", CC_KV("vm", vm->name), CC_KV("error", err.msg));
    if (compact(entry, vm, &used, &err) != 0 && !cc_fiber_is_canceled())
        cc_log_warn("unused parts of bases not freed", CC_KV("vm", vm->name), CC_KV("error", err.msg));
    entry->space.next_relief =
        cc_mono_add_ms(cc_now_mono(), VK_RELIEF_INTERVAL_MS + IDLE_FACTOR * cc_mono_diff_ms(cc_now_mono(), start));
    vk_vm_unref(vm);
    vk_entry_unpin(entry);
    return used;
}

bool vk_space_relieve_next(struct vk_provider *provider) {
    struct vk_entry *first = NULL;
    struct vk_guest_disk disk;

    for (struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next)
        if (cc_mono_is_before(entry->space.next_relief, first ? first->space.next_relief : cc_now_mono()) &&
            is_handed_out(entry) && vk_space_inspect(entry, &disk))
            first = entry;
    if (!first || cc_fiber_is_canceled())
        return false;
    vk_space_relieve(first);
    return true;
}

void vk_space_relief_loop(void *argument) {
    struct vk_provider *provider = argument;
    const bool *has_pressure = provider->options.has_disk_pressure;

    /* The pressure lasts until there is a margin above the reserve. */
    while (cc_sleep_ms(POLL_MS, NULL) == 0)
        while (!provider->is_quiet && (vk_space_spare(provider) < 0 || (has_pressure && *has_pressure)) &&
               vk_space_relieve_next(provider))
            continue;
}
