/* Removing local snapshots that nobody needs (decision 49). Failures are logged.
 *
 * With a `clusterId` of the user's own, or in a rebuilt cluster, a deleted namespace's copy without a tag stays for
 * a day, as other such copies do. */
#ifndef VK_PROVIDER_RECOVERY_SNAPSHOT_GC_H
#define VK_PROVIDER_RECOVERY_SNAPSHOT_GC_H

#include "provider/state/context.h"

#define VK_SNAPSHOT_GC_PASS_MS 600000

CC_YIELDS void vk_snapshot_gc_once(struct vk_provider *provider);
CC_YIELDS void vk_snapshot_gc_one(struct vk_provider *provider, const char *id, const char *name,
                                  int64_t created_unix_s);
/* A tracked pod has that VM name or clones it, a VM of this host has it, or the snapshot cache does. */
bool vk_snapshot_is_used(struct vk_provider *provider, const char *base);
/* Until cancelled. */
CC_YIELDS void vk_snapshot_gc_loop(void *provider);
/* Forgets the snapshots that no pass from this one on has found without a tag. */
void vk_untagged_forget(struct vk_provider *provider, uint64_t before_pass);

#endif
