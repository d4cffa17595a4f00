/* Keeps a reserve on the VMs' file system: for the host's servers, and for saving the memory of every guest at a
 * shutdown. Below the reserve it holds each guest whose disk keeps growing, and monitor/pauses.h pauses it. No function
 * here yields. */
#ifndef VK_PROVIDER_MONITOR_FREE_SPACE_H
#define VK_PROVIDER_MONITOR_FREE_SPACE_H

#include "provider/state/entry.h"

/* The caller zeroes this struct and sets `provider`, which must have options.disk_space. */
struct vk_space_watcher {
    struct vk_provider *provider;
    int64_t free, reserve, margin; /* in bytes. The margin above the reserve ends the pressure, and is the ballast. */
    int64_t needed_now;            /* the part of the reserve for the servers, and for the memory that is in use */
    int64_t largest_paused;        /* the bytes of that guest's disk; 0 = none is paused */
    bool has_guests, has_pressure;
    bool is_exhausted; /* writes may fail */
};

/* Whether a paused guest is held for lack of memory, or that is the reason that was last reported for its pause. */
bool vk_is_paused_for_memory(const struct vk_entry *entry);
/* Measures the free space. Returns false, and keeps the watcher's state, while the space is unknown. */
bool vk_free_space_measure(struct vk_space_watcher *watcher);
/* Updates entry->space.is_held. is_new says that the entry had another VM, or none, at the last call. */
void vk_free_space_watch(const struct vk_space_watcher *watcher, struct vk_entry *entry, struct vk_guest_disk disk,
                         bool is_new);
/* Ends a poll. Returns the milliseconds in which guests could use up what is above the reserve, or INT64_MAX. */
int64_t vk_free_space_conclude(const struct vk_space_watcher *watcher, bool is_pausing);

#endif
