#include "provider/monitor/guard.h"

#include "base/alloc.h"
#include "base/text.h"
#include "obs/log.h"
#include "provider/state/tasks.h"

#define POLL_MS 2000
#define CHECK_MS 5000 /* the timeout of a check, and the shortest interval between checks */

/* The hash includes the pid, because a restore in place starts another hypervisor for the same VM. */
static uint64_t process_of(const struct vk_vm *vm) {
    return cc_text_hash(vm->id, (uint64_t)vm->pid);
}

static void run_check(void *argument) {
    struct vk_entry *entry = argument;
    struct vk_guest_guard *guard = &entry->space.guard;
    const struct vk_guard *port = &entry->provider->options.guard;
    char *id cc_cleanup(cc_free_p) = entry->vm ? cc_xstrdup(entry->vm->id) : NULL;
    uint64_t process = guard->process;
    struct vk_guard_result result = {0};
    struct cc_err err = {0};
    CC_DEADLINE_MS(CHECK_MS);
    int rc = id ? port->ops->check(port->ctx, id, &result, &err) : CC_NOT_FOUND;

    guard->is_checking = false;
    if (guard->process != process || !id)
        return;
    /* A timeout is not logged, because a hypervisor does not respond while its guest is being saved. */
    if (rc != 0 && rc != CC_TIMEOUT && rc != CC_CANCELED)
        cc_log_warn("vm not checked, trying again", CC_KV("pod", entry->key), CC_KV("error", err.msg));
    if (rc != 0)
        return;
    if (result.is_limited && guard->is_limited)
        cc_log_warn("guest keeps a limit on its disk's file until its next resume; lifting it needs CAP_SYS_RESOURCE",
                    CC_KV("pod", entry->key));
    guard->is_limited = false;
    guard->stop = result.stop;
}

/* Without a raw socket, a ping succeeds without reaching the guest, so only the probe of a port proves a response. */
static bool has_just_responded(const struct vk_entry *entry) {
    return entry->probe.result == VK_PROBE_READY && entry->probe.failures == 0 &&
           (!entry->provider->options.network.skips_ping || *cc_pod_annotation(entry->pod, CC_KEY_PROBE_PORT));
}

static void watch_guest(const struct vk_guard *port, struct vk_entry *entry) {
    struct vk_guest_guard *guard = &entry->space.guard;
    struct cc_mono now = cc_now_mono();

    if (guard->process != process_of(entry->vm))
        *guard = (struct vk_guest_guard){.process = process_of(entry->vm),
                                         .is_limited = port->ops->is_limited(port->ctx, entry->vm),
                                         .is_checking = guard->is_checking,
                                         .responded = now};
    if (entry->state.vm != VK_VM_UP || has_just_responded(entry))
        guard->responded = now;
    bool had_excess = guard->has_excess;

    guard->has_excess = port->ops->has_excess(port->ctx, entry->vm);
    if (guard->has_excess && !had_excess)
        guard->next_check = now;
    bool is_suspect = guard->has_excess || guard->is_limited || guard->stop != VK_STOP_NONE ||
                      cc_mono_diff_ms(now, guard->responded) >= CHECK_MS;

    if (!is_suspect || guard->is_checking || cc_mono_is_before(now, guard->next_check))
        return;
    guard->is_checking = true;
    guard->next_check = cc_mono_add_ms(now, CHECK_MS);
    if (!vk_task_start(entry->provider, "vm check", run_check, vk_entry_pin(entry), vk_entry_unpin))
        guard->is_checking = false;
}

void vk_guard_loop(void *argument) {
    struct vk_provider *provider = argument;
    const struct vk_guard *port = &provider->options.guard;

    do {
        for (struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next)
            if (entry->vm && cc_pod_is_managed(entry->pod) && port->ops->applies(port->ctx, entry->vm))
                watch_guest(port, entry);
            else
                entry->space.guard = (struct vk_guest_guard){.is_checking = entry->space.guard.is_checking};
    } while (cc_sleep_ms(POLL_MS, NULL) == 0);
}
