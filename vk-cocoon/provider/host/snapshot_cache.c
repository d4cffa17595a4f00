/* The local snapshot of a checkpoint is removed after its push. That of a named snapshot enters the snapshot cache, as
 * does a fork's import:
 * - An entry's key is a digest of the namespace, the name of the encryption key and the manifest without its
 *   annotations, which all copies of a snapshot share. A pod computes it from the manifest of its own `:hibernate`,
 *   after the check of the owner, and then reads the key.
 * - The index is only in memory, and an entry serves clones only after its push or import has succeeded. So a crash
 *   leaves only a local snapshot `vk-pulled-...`, which recovery/snapshot_gc.c removes.
 * - Pods that need the same import share one download. If it fails, the others pull from their own repositories. */
#include "provider/host/snapshot_cache.h"

#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "obs/log.h"
#include "oci/snapshot_config.h"
#include "provider/host/pending_checks.h"
#include "provider/state/access.h"

#define REMOVE_MS 60000

bool vk_cache_content_of(const char *namespace, const struct cc_manifest *manifest, char ret[CC_DIGEST_BYTES]) {
    struct cc_manifest blobs = *manifest;
    struct cc_buf text cc_cleanup(cc_buf_done);

    blobs.annotations = (struct cc_strmap){0};
    cc_buf_init(&text, CC_MANIFEST_BYTES_MAX);
    cc_buf_printf(&text, "%s\n%s\n", namespace, cc_text_or(cc_manifest_key(manifest), ""));
    cc_snapshot_manifest_encode(&blobs, &text);
    if (cc_buf_check(&text, "manifest", NULL) != 0)
        return false;
    cc_digest_of(text.data, text.len, ret);
    return true;
}

static struct vk_cached *find_name(const struct vk_provider *provider, const char *name) {
    struct vk_cached *entry = provider->cache.first;

    while (entry && !cc_text_equal(entry->name, name))
        entry = entry->next;
    return entry;
}

bool vk_cache_has_name(const struct vk_provider *provider, const char *snapshot) {
    return find_name(provider, snapshot) != NULL;
}

static bool is_kept(const struct vk_cached *entry) {
    return cc_mono_is_before(cc_now_mono(), entry->kept_until);
}

bool vk_cache_is_held(const struct vk_cached *entry) {
    return entry->users > 0 || is_kept(entry);
}

bool vk_cache_awaits_forks(const struct vk_provider *provider, const char *snapshot) {
    const struct vk_cached *entry = find_name(provider, snapshot);

    return entry && is_kept(entry);
}

static void unlink_entry(struct vk_cache *cache, const struct vk_cached *entry) {
    struct vk_cached **link = &cache->first;

    while (*link && *link != entry)
        link = &(*link)->next;
    if (*link)
        *link = entry->next;
}

static void free_entry(struct vk_cache *cache, struct vk_cached *entry) {
    unlink_entry(cache, entry);
    free(entry->repository);
    free(entry->tag);
    free(entry->key_name);
    free(entry);
}

void vk_cache_free(struct vk_provider *provider) {
    for (struct vk_cached *entry = provider->cache.first, *next; entry; entry = next) {
        next = entry->next;
        free_entry(&provider->cache, entry);
    }
}

struct vk_cached *vk_cache_hold(struct vk_cached *entry) {
    entry->users++;
    return entry;
}

static struct vk_cached *use(struct vk_cache *cache, struct vk_cached *entry) {
    unlink_entry(cache, entry);
    entry->next = cache->first;
    cache->first = entry;
    entry->used = cc_now_mono();
    return vk_cache_hold(entry);
}

struct vk_cached *vk_cache_find(struct vk_provider *provider, const char *content) {
    for (struct vk_cached *entry = provider->cache.first; entry; entry = entry->next)
        if (cc_text_equal(entry->content, content))
            return use(&provider->cache, entry);
    return NULL;
}

/* Earlier releases also collect names of this form, and no pod may name one as its VM or image. */
struct vk_cached *vk_cache_reserve(struct vk_provider *provider, const char *purpose) {
    char digest[CC_DIGEST_BYTES], name[VK_CACHE_NAME_BYTES];

    cc_digest_of(purpose, strlen(purpose), digest);
    snprintf(name, sizeof name, VK_PULLED_PREFIX "%.*s", VK_PULLED_DIGITS, strchr(digest, ':') + 1);
    struct vk_cached *entry = find_name(provider, name);

    if (provider->options.cached_snapshots_max == 0 || (entry && (vk_cache_is_held(entry) || entry->is_being_removed)))
        return NULL;
    if (!entry)
        entry = CC_NEW(struct vk_cached);
    memcpy(entry->name, name, sizeof name);
    entry->content[0] = '\0';
    entry->is_complete = entry->is_counted = false;
    entry->bytes = 0;
    return use(&provider->cache, entry);
}

void vk_cache_release(struct vk_provider *provider, struct vk_cached *entry) {
    if (entry && --entry->users == 0 && (!*entry->content || !entry->is_counted))
        cc_event_set(&provider->cache.is_due);
}

static void replace_text(char **field, const char *text) {
    free(*field);
    *field = text ? cc_xstrdup(text) : NULL;
}

void vk_cache_describe(struct vk_cached *entry, const char *content, const char *repository, const char *tag,
                       const char *key_name) {
    snprintf(entry->content, sizeof entry->content, "%s", content);
    replace_text(&entry->repository, repository);
    replace_text(&entry->tag, tag);
    replace_text(&entry->key_name, key_name);
}

void vk_cache_keep_for_forks(struct vk_cached *entry, int64_t ms) {
    entry->kept_until = cc_mono_add_ms(cc_now_mono(), ms);
}

void vk_cache_note_clone(struct vk_cached *entry) {
    if (is_kept(entry))
        vk_cache_keep_for_forks(entry, VK_CACHE_NEXT_FORK_MS);
}

void vk_cache_invalidate(struct vk_provider *provider, struct vk_cached *entry) {
    entry->kept_until = (struct cc_mono){0};
    entry->content[0] = '\0';
    cc_event_set(&provider->cache.is_due);
}

bool vk_cache_awaits_check(const struct vk_provider *provider) {
    for (const struct vk_cached *entry = provider->cache.first; entry; entry = entry->next)
        if (!*entry->content && entry->users == 0 && vk_check_is_pending(provider, entry->name))
            return true;
    return false;
}

void vk_cache_note_space(struct vk_provider *provider, bool is_short) {
    if (is_short && !provider->cache.is_short_of_space)
        cc_event_set(&provider->cache.is_due);
    provider->cache.is_short_of_space = is_short;
}

static struct vk_cached *first_removable(struct vk_provider *provider) {
    for (struct vk_cached *entry = provider->cache.first; entry; entry = entry->next)
        if (!*entry->content && entry->users == 0 && !entry->is_being_removed &&
            !vk_snapshot_is_needed(provider, entry->name))
            return entry;
    return NULL;
}

bool vk_cache_remove_invalid(struct vk_provider *provider) {
    bool has_removed = false;

    for (struct vk_cached *entry; !cc_fiber_is_canceled() && (entry = first_removable(provider));) {
        struct cc_err err = {0};
        CC_DEADLINE_MS(REMOVE_MS);

        entry->is_being_removed = has_removed = true;
        if (vk_snapshot_remove(provider, entry->name, &err) != 0 && err.code != CC_CANCELED)
            cc_log_warn("cached snapshot not removed, it is left to the snapshot GC", CC_KV("snapshot", entry->name),
                        CC_KV("error", err.msg));
        free_entry(&provider->cache, entry);
    }
    return has_removed;
}

bool vk_cache_clear(struct vk_provider *provider) {
    for (struct vk_cached *entry = provider->cache.first; entry; entry = entry->next)
        if (!vk_cache_is_held(entry))
            entry->content[0] = '\0';
    return vk_cache_remove_invalid(provider);
}
