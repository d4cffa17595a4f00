/* Local snapshots with the content of a CocoonSnapshot, which its forks clone instead of pulling it. The cache is held
 * in memory: after a restart the snapshot GC removes what it had. An entry is found only through a manifest that the
 * registry has just returned, and that the caller has found to be its pod's.
 *
 * An entry serves only pods of its namespace, and is unencrypted, like every local snapshot. A node keeps at most 32
 * entries, in a tenth of its disk. It removes an entry after an hour without use, when it is short of space, and
 * about 20 seconds after the CocoonSnapshot or its key is deleted. An entry that has not been read back yet stays
 * until that check has ended. */
#ifndef VK_PROVIDER_HOST_SNAPSHOT_CACHE_H
#define VK_PROVIDER_HOST_SNAPSHOT_CACHE_H

#include "provider/state/context.h"

#define VK_CACHE_UNUSED_MS 3600000 /* after which an entry expires */
#define VK_CACHE_PASS_MS 20000
/* The node does not know how many forks a capture has. Their pods are created together, so it waits for the first, and
 * after each for the next. */
#define VK_CACHE_FIRST_FORK_MS 120000
#define VK_CACHE_NEXT_FORK_MS 20000
#define VK_CACHE_NAME_BYTES 48

struct vk_cached {
    struct vk_cached *next; /* most recently used first */
    char name[VK_CACHE_NAME_BYTES];
    char content[CC_DIGEST_BYTES]; /* of vk_cache_content_of; "" = it serves no pod, and is to be removed */
    char *repository, *tag;        /* of the CocoonSnapshot; the entry goes when that tag does */
    char *key_name;                /* likewise; NULL = not encrypted */
    bool is_complete;              /* false while it is imported */
    bool is_counted;               /* against the limits of the cache */
    bool is_being_removed;
    unsigned users;
    int64_t bytes; /* on disk; 0 = not measured */
    struct cc_mono used;
    struct cc_mono kept_until; /* for its forks */
};

/* A digest of the namespace, the key's name and all blobs, which copies of a manifest share. False: it is too large. */
CC_MUST_USE bool vk_cache_content_of(const char *namespace, const struct cc_manifest *manifest,
                                     char ret[CC_DIGEST_BYTES]);

/* These return an entry that stays until vk_cache_release, or NULL. */
struct vk_cached *vk_cache_find(struct vk_provider *provider, const char *content);
/* An entry without content, under whose name the caller saves or imports a snapshot. The name follows from `purpose`,
 * which must include the namespace, so a retry replaces what a crash has left. NULL: the cache is off, or that name
 * is in use. */
struct vk_cached *vk_cache_reserve(struct vk_provider *provider, const char *purpose);
struct vk_cached *vk_cache_hold(struct vk_cached *entry);
void vk_cache_release(struct vk_provider *provider, struct vk_cached *entry); /* NULL is fine */

/* Makes the entry findable. The strings are copied; key_name may be NULL. */
void vk_cache_describe(struct vk_cached *entry, const char *content, const char *repository, const char *tag,
                       const char *key_name);
/* For that long, neither a limit of the cache nor a lack of space removes the entry. vk_cache_invalidate ends this. */
void vk_cache_keep_for_forks(struct vk_cached *entry, int64_t ms);
/* A fork has cloned it. If it is kept for forks, that now lasts VK_CACHE_NEXT_FORK_MS. */
void vk_cache_note_clone(struct vk_cached *entry);
/* A pod uses it, or it is kept for forks. */
bool vk_cache_is_held(const struct vk_cached *entry);
bool vk_cache_awaits_forks(const struct vk_provider *provider, const char *snapshot);
/* No further pod finds it. */
void vk_cache_invalidate(struct vk_provider *provider, struct vk_cached *entry);

bool vk_cache_has_name(const struct vk_provider *provider, const char *snapshot);
/* Some entry is invalid, and stays only for its pending check. */
bool vk_cache_awaits_check(const struct vk_provider *provider);
/* While the host is short of space, the cache has only entries that are held. */
void vk_cache_note_space(struct vk_provider *provider, bool is_short);
/* Removes the invalid entries that neither a pod nor a pending check needs. True if there was one. */
CC_YIELDS bool vk_cache_remove_invalid(struct vk_provider *provider);
/* The same after invalidating all that are not held. */
CC_YIELDS bool vk_cache_clear(struct vk_provider *provider);
void vk_cache_free(struct vk_provider *provider);

#endif
