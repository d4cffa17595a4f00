/* Removing the local snapshots of a VM name: its copy <vm>, and fork-<vm>, the baseline that sub-agents are cloned
 * from. A VM that boots fresh or comes back from elsewhere must never hand an earlier VM's baseline to new sub-agents.
 * After an error the baseline may still be there. */
#ifndef VK_PROVIDER_HOST_LOCAL_SNAPSHOTS_H
#define VK_PROVIDER_HOST_LOCAL_SNAPSHOTS_H

#include "provider/state/context.h"

/* The vk_snapshot_keeper_fn of snapshots/local_store.h. */
const char *vk_snapshot_keeper(void *provider, const char *name);

CC_YIELDS CC_MUST_USE int vk_baseline_remove(struct vk_provider *provider, const char *vm_name, struct cc_err *err);
/* Only when there is no copy beside it. The snapshot GC finds baselines by their copies, so it would miss this one. */
CC_YIELDS CC_MUST_USE int vk_lone_baseline_remove(struct vk_provider *provider, const char *vm_name,
                                                  struct cc_err *err);
/* For a copy that is older than its tag. The baseline goes first, since it is the copy that shows that both are old. */
CC_YIELDS CC_MUST_USE int vk_stale_copy_remove(struct vk_provider *provider, const char *vm_name, struct cc_err *err);
/* Both, also in a cancelled fiber. UNAVAILABLE when either is left: a copy whose removal was interrupted has lost
 * files, but not the id by which it is compared with its tag. */
CC_YIELDS int vk_local_snapshots_remove(struct vk_provider *provider, const char *vm_name, struct cc_err *err);
/* One snapshot, in the background. A failure is logged. */
void vk_snapshot_remove_later(struct vk_provider *provider, const char *name);

#endif
