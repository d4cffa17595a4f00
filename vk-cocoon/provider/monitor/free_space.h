/* Keeps a reserve on the VMs' file system: for the host's servers, and for saving the memory of every guest at a
 * shutdown. Below the reserve it pauses each guest whose disk keeps growing, and above it all continue. The runtime
 * remembers which guests are paused; entry->space has that for the other modules. */
#ifndef VK_PROVIDER_MONITOR_FREE_SPACE_H
#define VK_PROVIDER_MONITOR_FREE_SPACE_H

#include "provider/state/entry.h"

/* Runs until cancelled. The provider must have options.disk_space. */
CC_YIELDS void vk_free_space_loop(void *provider);
/* CC_LIMIT, with the remedy, unless that many copies of a pausable guest's disk and two of its memory fit beside the
 * servers' reserve. A push counts as a copy, since the registry may be on this file system. The snapshot cache is
 * emptied first if they do not. */
CC_YIELDS CC_MUST_USE int vk_free_space_check_copies(const struct vk_entry *entry, int copies, struct cc_err *err);
/* vk_snapshots_check_space, for which the snapshot cache is emptied likewise. */
CC_YIELDS CC_MUST_USE int vk_free_space_check_spool(struct vk_provider *provider, int64_t bytes, struct cc_err *err);

#endif
