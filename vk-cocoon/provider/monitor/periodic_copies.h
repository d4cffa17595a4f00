/* Keeps a recent state of each running guest in the registry. It posts VK_ON_COPY by monitor/copy_schedule.h, and
 * reports each state's age on its pod (meta/last_copy.h), from which the next process takes up the schedule.
 * ops/pre_copy.h makes the copies. Only the loop yields. */
#ifndef VK_PROVIDER_MONITOR_PERIODIC_COPIES_H
#define VK_PROVIDER_MONITOR_PERIODIC_COPIES_H

#include "meta/last_copy.h"
#include "provider/monitor/heritage.h"
#include "provider/state/entry.h"

/* Needs a registry and options.copy_interval_ms. Until cancelled. */
CC_YIELDS void vk_periodic_copies_loop(void *provider);

/* Whether the pod's guest is of a kind that gets copies, whatever its age. */
bool vk_copies_protect(const struct vk_entry *entry);
/* Why a running guest has neither copies nor checkpoints, although it would get copies on another runtime. */
enum cc_uncopied vk_copies_find_uncopied(const struct vk_provider *provider);
/* Whether the host is doing something that a user waits for, such as a start, a hibernate, a fork or a delete. */
bool vk_copies_should_yield(const struct vk_provider *provider);
/* The registry has the state that the pod's VM had at that time, from a copy or a checkpoint. */
void vk_copies_note_state(struct vk_entry *entry, struct cc_wall saved);
/* Sets the delay before the next attempt. CANCELED means that the copy was interrupted. */
void vk_copies_note_failure(struct vk_entry *entry, const struct cc_err *failure);

/* What a fork of that running guest inherits, but for the state itself. `saved` is right for the snapshot that the
 * guest has resumed. */
struct vk_heritage vk_copies_describe_source(struct vk_entry *entry);
/* The pod's guest is a local fork that is still to take over its source's state (ops/inherit_base.h). */
bool vk_copies_is_heir(const struct vk_entry *entry);
/* Posts VK_ON_COPY to such guests, a few at a time. */
void vk_copies_start_heirs(struct vk_provider *provider);
/* has_base: the guest has taken that state over. Otherwise its copy is late from now on. */
void vk_copies_end_heritage(struct vk_entry *entry, bool has_base);

#endif
