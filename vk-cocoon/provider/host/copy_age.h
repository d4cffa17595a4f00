/* Whether the local snapshot of a VM's name is the one that a manifest names, or a newer one. */
#ifndef VK_PROVIDER_HOST_COPY_AGE_H
#define VK_PROVIDER_HOST_COPY_AGE_H

#include "provider/state/context.h"

/* The manifest that a guest is to resume from. */
struct vk_committed {
    const char *reference; /* a digest, or the tag */
    bool is_older;         /* the committed snapshot is gone, and the tag names an older one */
    bool was_saved_here;   /* with is_older: the committed snapshot was a save of this pod */
    const char *copy_id;   /* of the local snapshot from which this process pushed that manifest; NULL = unknown */
};

/* The registry has said that it lacks a blob of that manifest. False if that is unknown. */
CC_YIELDS bool vk_manifest_is_unusable(struct vk_provider *provider, const char *vm_name, const char *reference);
/* As cc_snapshot_identify for committed->reference. If the registry has lost the config, and the copy is that snapshot
 * or the committed one, *ret has only the id of the copy, borrowed from it. copy may be NULL. */
CC_YIELDS CC_MUST_USE int vk_committed_identify(struct vk_provider *provider, const char *vm_name,
                                                const struct vk_committed *committed,
                                                const struct vk_snapshot_record *copy, struct cc_arena *arena,
                                                struct cc_snapshot_identity *ret, struct cc_err *err);
/* This node pushed the tag before it got the copy, as with a registry that was restored from a backup or a replica that
 * lags. That is reason enough to keep the copy, but not to resume from it. */
bool vk_tag_is_behind(const struct vk_provider *provider, const struct cc_snapshot_identity *tag,
                      int64_t copy_created_unix_s);
/* *ret: the copy is a later save of the guest. tag: what committed->reference names. Fails if the registry does. */
CC_YIELDS CC_MUST_USE int vk_copy_is_ahead(struct vk_provider *provider, const char *vm_name,
                                           const struct vk_snapshot_record *copy, const struct vk_committed *committed,
                                           const struct cc_snapshot_identity *tag, bool *ret, struct cc_err *err);

#endif
