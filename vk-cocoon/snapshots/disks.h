/* A snapshot resumes over exactly the read-only disks that it was taken with. err must not be NULL. */
#ifndef VK_SNAPSHOTS_DISKS_H
#define VK_SNAPSHOTS_DISKS_H

#include "snapshots/images.h"

/* Call before the local snapshot is pushed. Stores a portable disk in the registry, and adds the annotation that names
 * the snapshot's disks, in the arena. image: the snapshot's. Errors: the runtime's and the registry's. */
CC_YIELDS CC_MUST_USE int vk_snapshots_record_disks(struct vk_snapshots *snapshots, const char *snapshot,
                                                    const char *image, struct cc_strmap *annotations,
                                                    struct cc_arena *arena, struct cc_err *err);

/* A snapshot that is about to be cloned. All is borrowed. */
struct vk_clone_base {
    const struct vk_snapshot_record *record;
    const char *snapshot, *directory;   /* on this host; one of them is "" */
    const char *repository, *reference; /* of its manifest; reference NULL = it has none */
    bool may_be_local;                  /* the registry need not know the repository */
};
/* Brings the snapshot's image and disks to this host. *ret_is_complete: the clone need not pull anything.
 * UNAVAILABLE, with the remedy, if the host can only offer other bytes. It removes nothing. */
CC_YIELDS CC_MUST_USE int vk_snapshots_ensure_disks(struct vk_snapshots *snapshots, const char *namespace,
                                                    const struct vk_clone_base *base, bool *ret_is_complete,
                                                    struct cc_err *err);

#endif
