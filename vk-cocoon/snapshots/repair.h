/* The read-back of a v3 snapshot after its push, and its replacement from the local copy. */
#ifndef VK_SNAPSHOTS_REPAIR_H
#define VK_SNAPSHOTS_REPAIR_H

#include "snapshots/snapshots.h"

/* cc_manifest_read_blobs, with the node's metrics and its record of checked packs. */
CC_YIELDS CC_MUST_USE int vk_snapshots_verify(struct vk_snapshots *snapshots, const char *vm_name,
                                              const struct cc_manifest *manifest, struct cc_err *err);
/* Waits for a push slot and pushes the target, reusing the intact packs of `damaged`. The other pages go into packs
 * with new digests, because a registry may ignore the upload of a digest that it has. Fails if the key of `damaged` is
 * gone: deleting a key must make its snapshots unreadable. */
CC_YIELDS CC_MUST_USE int vk_snapshots_repair(struct vk_snapshots *snapshots, const struct cc_manifest *damaged,
                                              const struct vk_push_target *target, struct cc_err *err);

#endif
