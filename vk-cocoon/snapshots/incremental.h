/* Incremental pushes, and the bases that they refer to. The caller holds a push slot, and decides whose bases may be
 * used. A base only saves bytes: what fails about one is logged, and is no error of the push. */
#ifndef VK_SNAPSHOTS_INCREMENTAL_H
#define VK_SNAPSHOTS_INCREMENTAL_H

#include "snapshots/snapshots.h"

/* A base as it was read from the registry. */
struct vk_base {
    const char *repository, *tag; /* borrowed */
    struct cc_base_tag found;
    bool is_known;         /* false: the tag could not be read */
    bool is_fresh;         /* this push has just written it, so its content is not read back */
    bool may_arrive_late;  /* a write of it has failed, and may still take effect */
    struct cc_err failure; /* of that write */
};
/* The caller calls vk_base_done. */
CC_YIELDS void vk_base_read(struct vk_snapshots *snapshots, const char *repository, const char *tag,
                            struct vk_base *ret);
/* The same for a base that several guests may replace. It waits until this node's other pushes have unlocked that base,
 * so that only the first uploads it. False, with nothing read or locked, if that wait is cancelled or times out. */
CC_YIELDS CC_MUST_USE bool vk_base_read_locked(struct vk_snapshots *snapshots, const char *repository, const char *tag,
                                               struct vk_base *ret);
void vk_base_unlock(struct vk_snapshots *snapshots, const struct vk_base *base);
void vk_base_done(struct vk_base *base);
/* The name of its key, borrowed; NULL when it is absent or plain. */
const char *vk_base_key(const struct vk_base *base);
/* Checks its packs for a push to repository `target`. NULL when it is of no use, or neither a base nor encrypted.
 * vm_name: whose pod hears of the progress. Unless has_skipped is NULL, SNAPSHOT_BASE_CHECK=deferred may skip packs and
 * set it to true; the caller then has to read the pushed snapshot back (snapshots/repair.h). */
CC_YIELDS struct cc_page_table *vk_base_open(struct vk_snapshots *snapshots, const struct vk_base *base,
                                             const char *target, const char *vm_name, bool *has_skipped);
/* Like vk_base_open, for a checkpoint or a periodic copy. It skips the packs that were intact within a day. No
 * read-back follows, since the VM keeps running. */
CC_YIELDS struct cc_page_table *vk_base_open_daily(struct vk_snapshots *snapshots, const struct vk_base *base,
                                                   const char *target, const char *vm_name);

/* Gives a base that is absent or outdated new content, and reads it again. */
struct vk_base_content {
    const char *snapshot; /* a local one; or, when NULL, */
    const char *digest;   /* a snapshot of the base's repository */
    const struct cc_strmap *annotations;
    const char *vm_name;               /* whose pod hears of the progress */
    const struct cc_push_fence *fence; /* NULL = none */
    const char *namespace;             /* whose key encrypts a local snapshot */
    const char *base_image;            /* for the manifest; NULL = none */
    const struct cc_push_fence *pace;  /* as in cc_pages_push_options */
};
CC_YIELDS void vk_base_replace(struct vk_snapshots *snapshots, struct vk_base *base,
                               const struct vk_base_content *content, struct cc_page_table *take_pages);

/* As vk_snapshots_push. take_pages: of vk_base_open; NULL = a full upload. When the
 * registry lacks a blob afterwards, everything is uploaded. own_base: the VM's :base, which then gets the same layers;
 * NULL = it is left alone. */
CC_YIELDS CC_MUST_USE int vk_snapshots_push_pages(struct vk_snapshots *snapshots, const struct vk_push_target *target,
                                                  struct cc_page_table *take_pages, struct vk_base *own_base,
                                                  struct cc_err *err);

/* Drops the cached packs that came from this VM. */
CC_YIELDS void vk_snapshots_forget_packs(struct vk_snapshots *snapshots, const char *vm_name);
/* cc_pack_cache_trim, for a periodic caller. */
CC_YIELDS void vk_snapshots_trim_packs(struct vk_snapshots *snapshots);

#endif
