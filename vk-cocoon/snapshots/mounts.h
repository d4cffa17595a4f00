/* A snapshot resumes with exactly the data images that its guest has mounted. `mounts` is the list of its
 * record (runtime/mounts.h). err must not be NULL. */
#ifndef VK_SNAPSHOTS_MOUNTS_H
#define VK_SNAPSHOTS_MOUNTS_H

#include "snapshots/images.h"

/* Of a manifest, followed by 0, 1 and so on: the name of the data image of each mount. */
#define VK_ANNOTATION_PREPARED_DATA "cocoonstack.snapshot.prepared-data."

/* Call before the snapshot is pushed. Fails unless the registry has each data image, and adds the annotations that name
 * them, in the arena. Errors: PROTOCOL, the registry's, and UNAVAILABLE if an image is lost. */
CC_YIELDS CC_MUST_USE int vk_snapshots_record_mounts(struct vk_snapshots *snapshots, const char *mounts,
                                                     struct cc_strmap *annotations, struct cc_arena *arena,
                                                     struct cc_err *err);
/* Brings each data image to this host. It never prepares one, since a tag may have moved, and it removes nothing.
 * on_image, which may be NULL, is called with the name of each, which is in the arena, before its download.
 * UNSUPPORTED if the host cannot attach mounts. UNAVAILABLE, with the remedy, if the registry lacks an image. */
CC_YIELDS CC_MUST_USE int vk_snapshots_fetch_mounts(struct vk_snapshots *snapshots, const char *namespace,
                                                    const char *mounts, void (*on_image)(void *ctx, const char *name),
                                                    void *ctx, struct cc_arena *arena, struct cc_err *err);

#endif
