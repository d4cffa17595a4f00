/* A guest's clock stands still while the guest is stopped. The setup corrects it after a resume; this corrects it after
 * the stops that no setup follows: a save of the running guest, and a sleep of the host. */
#ifndef VK_PROVIDER_MONITOR_GUEST_CLOCK_H
#define VK_PROVIDER_MONITOR_GUEST_CLOCK_H

#include "provider/state/entry.h"

/* Sets the clock of a Linux guest in the background, so that no caller waits for a guest. A failure is only logged.
 * entry may be NULL. Does not yield. */
void vk_guest_clock_correct(struct vk_entry *entry);
/* Corrects all guests when the host's wall clock has jumped ahead of its monotonic one. Runs until it is cancelled. */
CC_YIELDS void vk_guest_clock_loop(void *provider);

#endif
