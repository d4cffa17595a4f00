#include "provider/monitor/free_space.h"

#include <sys/param.h>

#include "base/alloc.h"
#include "base/text.h"
#include "meta/space_reserve.h"
#include "obs/log.h"
#include "provider/host/snapshot_cache.h"
#include "provider/host/space_rule.h"
#include "provider/publish/events.h"
#include "provider/publish/refresh.h"
#include "provider/state/inbox.h"
#include "provider/state/tasks.h"

#define MIB (INT64_C(1) << 20)
#define EXHAUSTED_BYTES (16 * MIB)
/* Below the reserve a guest may still write this much, and at most a share of what is free. */
#define ALLOWANCE_BYTES (64 * MIB)
#define ALLOWANCE_MIN_BYTES (4 * MIB)
#define ALLOWANCE_SHARE 16
#define FASTEST_BYTES_PER_MS (8 * MIB)
#define POLL_SHORTEST_MS 50
#define POLL_LONGEST_MS 2000
#define CALL_MS 120000
#define RETRY_MS 1000
#define SILENCE_MS 10000

struct watcher {
    struct vk_provider *provider;
    int64_t free, reserve, margin; /* in bytes. The margin above the reserve ends the pressure, and is the ballast. */
    int64_t needed_now;            /* the part of the reserve for the servers, and for the memory that is in use */
    int64_t largest_paused;        /* the bytes of that guest's disk; 0 = none is paused */
    bool has_guests, has_pressure;
};

/* --- one guest ---------------------------------------------------------------------------------------------------- */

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
    if (stop == VK_STOP_FROZEN)
        vk_event_warn(entry->provider, entry->pod, "VMFrozen", "%s", vk_stop_text(stop).message);
    else if (stop == VK_STOP_DISK_ERROR)
        vk_event_warn(entry->provider, entry->pod, "DiskError", "%s", vk_stop_text(stop).message);
    else if (stop == VK_STOP_DISK_FULL)
        vk_event_warn(entry->provider, entry->pod, "DiskFull", "%s", vk_stop_text(stop).message);
    else
        vk_inbox_post(entry, VK_ON_VM_SILENT);
    vk_refresh(entry);
}

static bool may_unpause(const struct vk_entry *entry) {
    return entry->state.vm == VK_VM_UP && entry->state.deletion == VK_DELETION_NONE &&
           entry->check.trouble == VK_TROUBLE_NONE && !entry->provider->is_quiet;
}

static void watch_guest(const struct watcher *watcher, struct vk_entry *entry, struct vk_guest_disk disk) {
    struct vk_guest_space *space = &entry->space;
    uint64_t vm = cc_text_hash(entry->vm->id, 0);
    int64_t allowance = MAX(ALLOWANCE_MIN_BYTES, MIN(ALLOWANCE_BYTES, watcher->free / ALLOWANCE_SHARE));
    bool is_exhausted = watcher->free < EXHAUSTED_BYTES, responds = entry->probe.result == VK_PROBE_READY;
    /* The guest that has caused the pressure may stay for long, so smaller ones may use the rest of the reserve. */
    bool is_spared = disk.bytes < watcher->largest_paused && watcher->free > watcher->needed_now;

    if (!watcher->has_pressure || is_spared || space->vm != vm || space->file != disk.file)
        space->baseline_bytes = disk.bytes;
    space->file = disk.file;
    /* QEMU stops a guest whose write has failed, perhaps between two polls. Its silence shows that, or a check. */
    if (is_exhausted)
        space->unpause_due = (struct cc_mono){0};
    else if (space->vm != vm || (responds && space->guard.stop == VK_STOP_NONE && space->unpause_due.ns != 0))
        space->unpause_due = cc_mono_add_ms(cc_now_mono(), SILENCE_MS);
    space->vm = vm;
    bool may_be_blocked = !is_exhausted && !cc_mono_is_before(cc_now_mono(), space->unpause_due);

    /* A frozen QEMU takes no call. */
    if (space->guard.stop == VK_STOP_FROZEN) {
        report(entry, VK_STOP_FROZEN);
        return;
    }
    if (!disk.is_paused && disk.bytes - space->baseline_bytes > allowance)
        start_call(entry, VK_SPACE_CALL_PAUSE);
    else if (may_unpause(entry) && (disk.is_paused ? !watcher->has_pressure : may_be_blocked))
        start_call(entry, VK_SPACE_CALL_UNPAUSE);
    report(entry, disk.is_paused || (is_exhausted && !responds) ? VK_STOP_DISK_FULL : space->guard.stop);
}

/* --- the host ----------------------------------------------------------------------------------------------------- */

static bool measure(struct watcher *watcher) {
    const struct vk_disk_space *port = &watcher->provider->options.disk_space;
    int64_t size, all_memory = 0;

    if (!port->ops->measure(port->ctx, &size, &watcher->free))
        return false;
    watcher->has_guests = false;
    watcher->needed_now = cc_space_for_servers(size);
    watcher->largest_paused = 0;
    for (const struct vk_entry *entry = watcher->provider->entries; entry; entry = entry->hh.next) {
        struct vk_guest_disk disk;

        all_memory += entry->vm ? MIN(entry->vm->memory_bytes, size / 2 - all_memory) : 0;
        if (vk_space_inspect(entry, &disk)) {
            watcher->needed_now += disk.memory_bytes;
            watcher->largest_paused = MAX(watcher->largest_paused, disk.is_paused ? disk.bytes : 0);
            watcher->has_guests = true;
        }
    }
    watcher->reserve = vk_space_reserve(watcher->provider, size);
    watcher->margin = cc_space_ballast(size);
    watcher->has_pressure = watcher->free < watcher->reserve + (watcher->has_pressure ? watcher->margin : 0);
    /* The cache gives way before any guest is paused. It also leaves space to save the guests that cannot be paused. */
    vk_cache_note_space(watcher->provider,
                        watcher->free < cc_space_for_servers(size) + all_memory + 2 * watcher->margin);
    return true;
}

/* A guest can allocate space faster than any poll. The ballast is what it cannot take: it is freed only after the
 * guests that have grown are paused. */
static void poll_once(struct watcher *watcher) {
    const struct vk_provider_options *options = &watcher->provider->options;
    const struct vk_disk_space *port = &options->disk_space;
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
    if (watcher->free < watcher->margin / 4 && !is_pausing)
        port->ops->set_ballast(port->ctx, 0);
    else if (watcher->has_guests && watcher->free > watcher->reserve + 2 * watcher->margin)
        port->ops->set_ballast(port->ctx, watcher->margin);
    if (options->has_disk_pressure)
        *options->has_disk_pressure = watcher->has_pressure;
}

static int64_t interval_ms(const struct watcher *watcher) {
    int64_t until_reserve_ms = (watcher->free - watcher->reserve) / FASTEST_BYTES_PER_MS;

    return watcher->has_guests ? MAX(POLL_SHORTEST_MS, MIN(until_reserve_ms, POLL_LONGEST_MS)) : POLL_LONGEST_MS;
}

void vk_free_space_loop(void *provider) {
    struct watcher watcher = {.provider = provider};

    do {
        if (measure(&watcher))
            poll_once(&watcher);
    } while (cc_sleep_ms(interval_ms(&watcher), NULL) == 0);
}
