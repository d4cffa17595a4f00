#include "provider/monitor/pauses.h"

#include <sys/param.h>

#include "base/alloc.h"
#include "base/text.h"
#include "obs/log.h"
#include "provider/host/space_rule.h"
#include "provider/monitor/free_memory.h"
#include "provider/monitor/free_space.h"
#include "provider/publish/events.h"
#include "provider/publish/refresh.h"
#include "provider/state/inbox.h"
#include "provider/state/tasks.h"

#define POLL_SHORTEST_MS 50
#define POLL_LONGEST_MS 2000
#define CALL_MS 120000
#define RETRY_MS 1000
#define SILENCE_MS 10000

static void run_call(void *argument) {
    struct vk_entry *entry = argument;
    const struct vk_disk_space *port = &entry->provider->options.disk_space;
    char *id cc_cleanup(cc_free_p) = entry->vm ? cc_xstrdup(entry->vm->id) : NULL;
    bool pauses = entry->space.call == VK_SPACE_CALL_PAUSE;
    struct cc_err err = {0};
    CC_DEADLINE_MS(CALL_MS);

    if (id && port->ops->set_paused(port->ctx, id, pauses, &err) != 0 && !cc_fiber_is_canceled())
        cc_log_warn(pauses ? "guest not paused, trying again" : "guest not unpaused, trying again",
                    CC_KV("pod", entry->key), CC_KV("error", err.msg));
    entry->space.next_call[entry->space.call] = cc_mono_add_ms(cc_now_mono(), RETRY_MS);
    entry->space.call = VK_SPACE_CALL_NONE;
}

/* Each call has its own fiber, so that a slow VM delays no other. The pod's worker may be busy for minutes. */
static void start_call(struct vk_entry *entry, enum vk_space_call call) {
    if (entry->space.call != VK_SPACE_CALL_NONE || cc_mono_is_before(cc_now_mono(), entry->space.next_call[call]))
        return;
    entry->space.call = call;
    entry->space.unpause_due = cc_mono_add_ms(cc_now_mono(), SILENCE_MS);
    if (!vk_task_start(entry->provider, "guest pause", run_call, vk_entry_pin(entry), vk_entry_unpin))
        entry->space.call = VK_SPACE_CALL_NONE;
}

static void report(struct vk_entry *entry, enum vk_stop stop) {
    enum vk_action action = entry->inbox.action;

    /* These wait for the guest, and would report its silence as a failure. */
    if (stop != VK_STOP_NONE && (action == VK_ACTION_SET_UP || action == VK_ACTION_CHECK_COMMAND))
        vk_inbox_interrupt(entry, VK_INTERRUPT_SETUP);
    if (entry->space.stop == stop)
        return;
    entry->space.stop = stop;
    entry->space.needs_clock = stop == VK_STOP_NONE;
    /* Event DiskFull (Warning, Pod): The guest is paused because its host's disk is nearly full. */
    /* Event DiskError (Warning, Pod): The guest is paused because its host cannot write or read its disk; the pod is
     * not Ready. */
    /* Event VMFrozen (Warning, Pod): The guest's QEMU holds far more in files than the guest's size, and is frozen; the
     * pod is not Ready. */
    if (stop == VK_STOP_FROZEN)
        vk_event_warn(entry->provider, entry->pod, "VMFrozen", "%s", vk_stop_text(stop).message);
    else if (stop == VK_STOP_DISK_ERROR)
        vk_event_warn(entry->provider, entry->pod, "DiskError", "%s", vk_stop_text(stop).message);
    else if (stop == VK_STOP_DISK_FULL)
        vk_event_warn(entry->provider, entry->pod, "DiskFull", "%s", vk_stop_text(stop).message);
    else if (stop == VK_STOP_MEMORY)
        vk_event_warn(entry->provider, entry->pod, "MemoryPressure", "%s", vk_stop_text(stop).message);
    else
        vk_inbox_post(entry, VK_ON_VM_SILENT);
    vk_refresh(entry);
}

static bool may_unpause(const struct vk_entry *entry) {
    return entry->state.vm == VK_VM_UP && entry->state.deletion == VK_DELETION_NONE &&
           entry->check.trouble == VK_TROUBLE_NONE && !entry->provider->is_quiet;
}

/* A guest that is about to continue keeps the reason that it had. */
static enum vk_stop reason_of_pause(const struct vk_entry *entry) {
    return vk_is_paused_for_memory(entry) && !entry->space.is_held ? VK_STOP_MEMORY : VK_STOP_DISK_FULL;
}

static void watch_guest(const struct vk_space_watcher *watcher, struct vk_entry *entry, struct vk_guest_disk disk) {
    struct vk_guest_space *space = &entry->space;
    uint64_t vm = cc_text_hash(entry->vm->id, 0);
    bool is_exhausted = watcher->is_exhausted, responds = entry->probe.result == VK_PROBE_READY;

    vk_free_space_watch(watcher, entry, disk, space->vm != vm);
    /* QEMU stops a guest whose write has failed, perhaps between two polls. So once there is space, a guest is unpaused
     * if it does not respond or if `vm check` has found it stopped. */
    if (is_exhausted)
        space->unpause_due = (struct cc_mono){0};
    else if (space->vm != vm || (responds && space->guard.stop == VK_STOP_NONE && space->unpause_due.ns != 0))
        space->unpause_due = cc_mono_add_ms(cc_now_mono(), SILENCE_MS);
    space->vm = vm;
    bool may_be_blocked = !is_exhausted && !cc_mono_is_before(cc_now_mono(), space->unpause_due);

    /* A frozen QEMU cannot be paused or unpaused. */
    if (space->guard.stop == VK_STOP_FROZEN) {
        report(entry, VK_STOP_FROZEN);
        return;
    }
    bool is_held = space->is_held || entry->memory.is_held;

    if (!disk.is_paused && is_held)
        start_call(entry, VK_SPACE_CALL_PAUSE);
    else if (may_unpause(entry) && (disk.is_paused ? !is_held : may_be_blocked))
        start_call(entry, VK_SPACE_CALL_UNPAUSE);
    if (disk.is_paused)
        report(entry, reason_of_pause(entry));
    else
        report(entry, is_exhausted && !responds ? VK_STOP_DISK_FULL : space->guard.stop);
}

/* Returns whether a pause is in flight. */
static bool watch_guests(const struct vk_space_watcher *watcher) {
    bool is_pausing = false;

    for (struct vk_entry *entry = watcher->provider->entries; entry; entry = entry->hh.next) {
        struct vk_guest_disk disk;

        if (vk_space_inspect(entry, &disk)) {
            watch_guest(watcher, entry, disk);
        } else {
            entry->space.stop = VK_STOP_NONE;
            entry->space.needs_clock = false;
        }
        is_pausing = is_pausing || entry->space.call == VK_SPACE_CALL_PAUSE;
    }
    return is_pausing;
}

/* The interval holds only for the guests that the last poll saw, so a new one ends it. Returns false once cancelled. */
CC_YIELDS static bool await_next_poll(struct vk_provider *provider, int64_t interval_ms) {
    if (cc_sleep_ms(POLL_SHORTEST_MS, NULL) == 0 && interval_ms > POLL_SHORTEST_MS) {
        CC_DEADLINE_MS(MIN(interval_ms, POLL_LONGEST_MS) - POLL_SHORTEST_MS);

        cc_ignore(cc_event_wait(&provider->has_new_vm, NULL), "a timeout means that a poll is due");
    }
    cc_event_clear(&provider->has_new_vm);
    return !cc_fiber_is_canceled();
}

void vk_pauses_loop(void *provider) {
    struct vk_space_watcher watcher = {.provider = provider};
    int64_t interval_ms;

    do {
        interval_ms = vk_free_memory_poll(provider);
        if (vk_free_space_measure(&watcher)) {
            int64_t space_ms = vk_free_space_conclude(&watcher, watch_guests(&watcher));

            interval_ms = MIN(interval_ms, space_ms);
        }
    } while (await_next_poll(provider, interval_ms));
}
