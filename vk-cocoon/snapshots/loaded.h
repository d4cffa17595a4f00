/* A name without a host leads to Docker Hub once the snapshot registry has lost the image that was loaded under it.
 * That name may be private, so each snapshot says which of its guest's images were loaded, and each host that resumes
 * it remembers that for the repair of a lost image and for the guest's next snapshots. A mark only keeps a name of its
 * own namespace from being sent, so it needs no proof. Snapshots of 0.8.0 have none. */
#ifndef VK_SNAPSHOTS_LOADED_H
#define VK_SNAPSHOTS_LOADED_H

#include "snapshots/images.h"

/* Of a manifest: the marks of struct vk_image_preparer, with spaces between them. */
#define VK_ANNOTATION_LOADED_IMAGES "cocoonstack.snapshot.loaded-images"

/* Call before a snapshot is pushed. Adds the annotation, in the arena, if any image was loaded. image: the pod's name
 * for the prepared one. mounts: as in snapshots/mounts.h, or NULL. PROTOCOL if that is malformed. */
CC_MUST_USE int vk_snapshots_record_loaded(struct vk_snapshots *snapshots, const char *namespace, const char *prepared,
                                           const char *image, const char *mounts, struct cc_strmap *annotations,
                                           struct cc_arena *arena, struct cc_err *err);
/* Call with the annotations of a snapshot that the namespace wants to resume, before its images are fetched. */
CC_YIELDS void vk_snapshots_note_loaded(struct vk_snapshots *snapshots, const char *namespace,
                                        const struct cc_strmap *annotations);

#endif
