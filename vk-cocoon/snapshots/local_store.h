/* The only module that removes a local snapshot; hack/check-tree enforces that. A snapshot stays while an operation
 * holds a lease on its name, or the keeper needs it. Leases are held in memory, and end with the process.
 *
 * A save or import still replaces the snapshot of its own name, inside the runtime. */
#ifndef VK_SNAPSHOTS_LOCAL_STORE_H
#define VK_SNAPSHOTS_LOCAL_STORE_H

#include <stdbool.h>

#include "base/attributes.h"
#include "base/error.h"

/* Followed by the first digits of a manifest's digest, the local name of that snapshot. */
#define VK_PULLED_PREFIX "vk-pulled-"
#define VK_PULLED_DIGITS 32

struct vk_snapshots;

/* In the holder's memory, which must not move. Zeroed = not held. */
struct vk_snapshot_lease {
    struct vk_snapshots *snapshots;
    struct vk_snapshot_lease *next;
    const char *name;
};
/* Borrows the name. The snapshot need not exist yet. A removal that has begun is not stopped. */
void vk_snapshot_lease_take(struct vk_snapshots *snapshots, const char *name, struct vk_snapshot_lease *ret);
void vk_snapshot_lease_release(struct vk_snapshot_lease *lease); /* one that is not held is fine */

/* Knows the needs that outlast an operation. Returns a static text that says what needs the snapshot, or NULL. */
typedef CC_NO_YIELD const char *(*vk_snapshot_keeper_fn)(void *ctx, const char *name);
void vk_snapshots_set_keeper(struct vk_snapshots *snapshots, vk_snapshot_keeper_fn keeper, void *ctx); /* NULL = none */

/* Whether vk_local_snapshot_remove would refuse now. Asking may make the keeper hurry. */
bool vk_local_snapshot_is_needed(struct vk_snapshots *snapshots, const char *name);
/* Absent = success. UNAVAILABLE, without effect, while the snapshot is needed. */
CC_YIELDS CC_MUST_USE int vk_local_snapshot_remove(struct vk_snapshots *snapshots, const char *name,
                                                   struct cc_err *err);

#endif
