#include "provider/monitor/free_space.h"

#include <sys/param.h>

#include "meta/space_reserve.h"
#include "provider/host/snapshot_cache.h"
#include "provider/host/space_rule.h"

#define MIB (INT64_C(1) << 20)
#define EXHAUSTED_BYTES (16 * MIB)
/* Below the reserve a guest may still write this much, and at most a share of what is free. */
#define ALLOWANCE_BYTES (64 * MIB)
#define ALLOWANCE_MIN_BYTES (4 * MIB)
#define ALLOWANCE_SHARE 16
#define FASTEST_BYTES_PER_MS (8 * MIB)

bool vk_is_paused_for_memory(const struct vk_entry *entry) {
    return entry->memory.is_held || entry->space.stop == VK_STOP_MEMORY;
}

bool vk_free_space_measure(struct vk_space_watcher *watcher) {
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
            watcher->largest_paused =
                MAX(watcher->largest_paused, disk.is_paused && !vk_is_paused_for_memory(entry) ? disk.bytes : 0);
            watcher->has_guests = true;
        }
    }
    watcher->reserve = vk_space_reserve(watcher->provider, size);
    watcher->margin = cc_space_ballast(size);
    watcher->has_pressure = watcher->free < watcher->reserve + (watcher->has_pressure ? watcher->margin : 0);
    watcher->is_exhausted = watcher->free < EXHAUSTED_BYTES;
    /* The cache gives way before any guest is paused. It also leaves space to save the guests that cannot be paused. */
    vk_cache_note_space(watcher->provider,
                        watcher->free < cc_space_for_servers(size) + all_memory + 2 * watcher->margin);
    return true;
}

void vk_free_space_watch(const struct vk_space_watcher *watcher, struct vk_entry *entry, struct vk_guest_disk disk,
                         bool is_new) {
    struct vk_guest_space *space = &entry->space;
    int64_t allowance = MAX(ALLOWANCE_MIN_BYTES, MIN(ALLOWANCE_BYTES, watcher->free / ALLOWANCE_SHARE));
    /* The guest that has caused the pressure may stay for long, so smaller ones may use the rest of the reserve. */
    bool is_spared = disk.bytes < watcher->largest_paused && watcher->free > watcher->needed_now;
    int64_t taken = disk.rewritten_bytes > 0 ? disk.rewritten_bytes : disk.bytes;

    /* The count of rewritten bytes begins again with each process. */
    if (!watcher->has_pressure || is_spared || is_new || space->file != disk.file ||
        (disk.rewritten_bytes > 0 && taken < space->baseline_bytes))
        space->baseline_bytes = taken;
    space->file = disk.file;
    /* The runtime remembers a pause through a restart, but not its reason. */
    bool stays_paused = disk.is_paused && (space->is_held || !vk_is_paused_for_memory(entry));

    space->is_held = watcher->has_pressure && (stays_paused || taken - space->baseline_bytes > allowance);
}

/* A guest can allocate space faster than any poll. The ballast is what it cannot take: it is freed only after the
 * guests that have grown are paused. */
int64_t vk_free_space_conclude(const struct vk_space_watcher *watcher, bool is_pausing) {
    const struct vk_provider_options *options = &watcher->provider->options;
    const struct vk_disk_space *port = &options->disk_space;

    if (watcher->free < watcher->margin / 4 && !is_pausing)
        port->ops->set_ballast(port->ctx, 0);
    else if (watcher->has_guests && watcher->free > watcher->reserve + 2 * watcher->margin)
        port->ops->set_ballast(port->ctx, watcher->margin);
    if (options->has_disk_pressure)
        *options->has_disk_pressure = watcher->has_pressure;
    return watcher->has_guests ? (watcher->free - watcher->reserve) / FASTEST_BYTES_PER_MS : INT64_MAX;
}
