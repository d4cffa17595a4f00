/* Where a hibernated guest is cloned from: the local copy, the snapshot cache, a peer or the registry. */
#ifndef VK_PROVIDER_HOST_WAKE_SOURCE_H
#define VK_PROVIDER_HOST_WAKE_SOURCE_H

#include "provider/host/copy_age.h"

struct vk_wake_source {
    const char *snapshot;       /* local name to clone from; "" when there is a directory */
    const char *directory;      /* of a peer restore; "" = none */
    const char *label;          /* for the Woken event */
    const char *open_addresses; /* of a peer restore, as in snapshots/open_addresses.h; NULL = none */
    struct vk_snapshot_record *record;
    struct vk_cached *cached; /* held until the release; NULL = the snapshot is not in the cache */
    bool is_cache_hit;        /* it was not imported for this pod */
    bool is_fork;             /* as in host/cached_source.h */
    bool is_ahead;            /* the local copy, which is newer than the manifest */
    bool release;             /* an import or a directory: removed after the clone */
};
/* Asked before the tag is downloaded or a local copy gives way to it; its error ends the search. */
struct vk_tag_guard {
    CC_YIELDS int (*check)(void *ctx, struct cc_err *err);
    void *ctx;
};
/* Strings are in the arena; after 0 call vk_wake_source_release. namespace: of the pod, for metrics. */
CC_YIELDS CC_MUST_USE int vk_wake_source_resolve(struct vk_provider *provider, const char *namespace,
                                                 const char *vm_name, const struct vk_committed *committed,
                                                 struct vk_tag_guard guard, struct cc_arena *arena,
                                                 struct vk_wake_source *ret, struct cc_err *err);
CC_YIELDS void vk_wake_source_release(struct vk_provider *provider, struct vk_wake_source *source);

#endif
