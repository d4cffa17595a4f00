#include "provider/recovery/cache_expiry.h"

#include "base/alloc.h"
#include "provider/host/snapshot_cache.h"
#include "provider/host/vms.h"
#include "snapshots/disk_usage.h"

#define SHARE_DIVISOR 10 /* of the file system's size */
#define LOOK_UP_MS 5000  /* a registry that hangs must not hold up the eviction for long */

CC_YIELDS static void measure(struct vk_provider *provider, struct vk_cached *entry) {
    struct vk_snapshot_record *record cc_cleanup(vk_snapshot_record_free_p) = NULL;
    const char *directory = provider->options.snapshot_directory;

    if (directory && vk_snapshot_inspect(provider, entry->name, &record, &(struct cc_err){0}) != 0)
        return;
    char *path cc_cleanup(cc_free_p) = record ? cc_xasprintf("%s/%s", directory, record->id) : NULL;

    entry->bytes = path ? vk_disk_usage_of(path).bytes : 0;
    entry->is_counted = true;
}

/* Unknown means that it stays: a pod asks the registry and for the key itself. */
CC_YIELDS static bool is_source_gone(struct vk_provider *provider, const struct vk_cached *entry) {
    struct cc_snapshot_key key;
    struct cc_err err = {0};
    bool is_present = true;
    CC_DEADLINE_MS(LOOK_UP_MS);

    if (cc_registry_has_tag(vk_registry(provider), entry->repository, entry->tag, &is_present, &err) == 0 &&
        !is_present)
        return true;
    return entry->key_name && vk_keys_get_durable(vk_snapshots_keys(provider->options.snapshots), entry->key_name, &key,
                                                  &err) == CC_PROTOCOL;
}

/* The entry that is held stays in the list. If a pod moves it to the front meanwhile, some are inspected twice. */
CC_YIELDS static void inspect_entries(struct vk_provider *provider) {
    for (struct vk_cached *entry = provider->cache.first; entry && !cc_fiber_is_canceled(); entry = entry->next) {
        if (!*entry->content || !entry->is_complete || (provider->cache.is_short_of_space && !vk_cache_is_held(entry)))
            continue;
        vk_cache_hold(entry);
        if (!entry->is_counted)
            measure(provider, entry);
        if (is_source_gone(provider, entry))
            vk_cache_invalidate(provider, entry);
        entry->users--;
    }
}

static int64_t limit_bytes(const struct vk_provider *provider) {
    const struct vk_disk_space *port = &provider->options.disk_space;
    int64_t size, available;

    return port->ops && port->ops->measure(port->ctx, &size, &available) ? size / SHARE_DIVISOR : INT64_MAX;
}

/* The most recent entry may exceed the limit in bytes, or a large guest's forks would never find its capture. */
static void evict(struct vk_provider *provider) {
    int64_t bytes = 0, limit = limit_bytes(provider);
    size_t count = 0;

    for (struct vk_cached *entry = provider->cache.first; entry; entry = entry->next) {
        if (!*entry->content)
            continue;
        bool fits = count < provider->options.cached_snapshots_max && (count == 0 || entry->bytes <= limit - bytes);

        if (!vk_cache_is_held(entry) && (!fits || provider->cache.is_short_of_space ||
                                         cc_mono_diff_ms(cc_now_mono(), entry->used) >= VK_CACHE_UNUSED_MS)) {
            entry->content[0] = '\0';
            continue;
        }
        bytes += entry->bytes;
        count++;
    }
}

CC_YIELDS static void await_next_pass(struct vk_provider *provider) {
    CC_DEADLINE_MS(VK_CACHE_PASS_MS);

    cc_ignore(cc_event_wait(&provider->cache.is_due, NULL), "a timeout means that a pass is due");
}

void vk_cache_expiry_loop(void *argument) {
    struct vk_provider *provider = argument;

    while (!cc_fiber_is_canceled()) {
        cc_event_clear(&provider->cache.is_due);
        inspect_entries(provider);
        evict(provider);
        vk_cache_remove_invalid(provider);
        if (provider->cache.first)
            await_next_pass(provider);
        else
            cc_ignore(cc_event_wait(&provider->cache.is_due, NULL), "the loop sees a cancellation");
    }
}
