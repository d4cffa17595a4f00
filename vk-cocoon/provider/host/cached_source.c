#include "provider/host/cached_source.h"

#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "meta/fork_source.h"
#include "obs/log.h"
#include "oci/reference.h"
#include "provider/host/download_guard.h"

/* It outlives the pods that wait for it, and holds the entry until it has ended. */
struct import {
    struct vk_provider *provider;
    struct vk_cached *entry;
    char *namespace, *vm_name, *digest;
};

static void import_free(void *argument) {
    struct import *import = argument;

    vk_cache_release(import->provider, import->entry);
    free(import->namespace);
    free(import->vm_name);
    free(import->digest);
    free(import);
}

CC_YIELDS static int run_import(void *argument, struct cc_err *err) {
    struct import *import = argument;
    struct vk_provider *provider = import->provider;
    struct cc_mono start = cc_now_mono();
    int rc = vk_snapshots_pull(provider->options.snapshots, import->namespace, import->vm_name, import->digest,
                               import->entry->name, false, err);

    vk_count1(provider->metrics.snapshot_pull, rc == 0 ? "ok" : "failed");
    import->entry->is_complete = rc == 0;
    if (rc == 0)
        vk_observe_since(provider->metrics.pull_seconds, start, NULL);
    else
        vk_cache_invalidate(provider, import->entry);
    return rc;
}

CC_YIELDS static int await_import(struct vk_provider *provider, struct vk_cached *entry, const char *namespace,
                                  const char *vm_name, const char *digest, struct cc_err *err) {
    struct import *import = CC_NEW(struct import);

    *import =
        (struct import){provider, vk_cache_hold(entry), cc_xstrdup(namespace), cc_xstrdup(vm_name), cc_xstrdup(digest)};
    return cc_flights_do(provider->flights, entry->name, 0, run_import, import, import_free, err);
}

/* A cached snapshot is plain text, so it is served only to a pod that could decrypt the registry's. Where that fails
 * without a request, the pull says why. */
CC_YIELDS static int check_key(const struct vk_provider *provider, const char *namespace, const char *key_name,
                               bool *ret_is_usable, struct cc_err *err) {
    const struct vk_keys *keys = vk_snapshots_keys(provider->options.snapshots);
    struct cc_snapshot_key key;

    *ret_is_usable = !key_name || (keys->mode != CC_ENCRYPTION_OFF && cc_snapshot_key_belongs_to(key_name, namespace));
    return key_name && *ret_is_usable ? vk_keys_get((void *)keys, key_name, &key, err) : 0;
}

/* Only a fork's snapshot is likely to be needed again, so that of a rollback or failover is not added. */
static struct vk_cached *add(struct vk_provider *provider, const struct cc_manifest *manifest, const char *content) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *repository, *tag;

    cc_ref_split(cc_strmap_text(&manifest->annotations, CC_ANNOTATION_FORK_SOURCE), &arena, &repository, &tag);
    struct vk_cached *entry = cc_repository_is_valid(repository) && cc_tag_is_valid(cc_text_or(tag, ""))
                                  ? vk_cache_reserve(provider, content)
                                  : NULL;

    if (entry)
        vk_cache_describe(entry, content, repository, tag, cc_manifest_key(manifest));
    return entry;
}

CC_YIELDS static int find(struct vk_provider *provider, const char *namespace, const char *vm_name,
                          const struct cc_base_tag *copy, struct vk_cached_source *ret, struct cc_err *err) {
    const struct vk_runtime *runtime = &provider->options.runtime;
    char content[CC_DIGEST_BYTES];

    if (!vk_cache_content_of(namespace, copy->manifest, content))
        return 0;
    struct vk_cached *entry = vk_cache_find(provider, content);
    bool is_hit = entry != NULL;

    if (!entry)
        entry = add(provider, copy->manifest, content);
    if (!entry)
        return 0;
    int rc = entry->is_complete ? 0 : await_import(provider, entry, namespace, vm_name, copy->digest, err);

    if (rc == 0)
        rc = runtime->ops->snapshot_inspect(runtime->ctx, entry->name, &ret->record, err);
    if (rc == 0) {
        vk_count1(provider->metrics.snapshot_cache, is_hit ? "hit" : "miss");
        ret->entry = entry;
        ret->is_hit = is_hit;
        return 0;
    }
    if (!cc_fiber_is_canceled())
        vk_cache_invalidate(provider, entry);
    vk_cache_release(provider, entry);
    if (!is_hit || cc_fiber_is_canceled())
        return rc;
    /* Another pod's import reads that pod's repository, which may have been deleted. */
    vk_count1(provider->metrics.snapshot_cache, "failed");
    cc_log_warn("cached snapshot is unusable, it is pulled", CC_KV("vm", vm_name), CC_KV("error", err->msg));
    return 0;
}

int vk_cached_source_find(struct vk_provider *provider, const char *namespace, const char *vm_name,
                          const char *reference, struct vk_cached_source *ret, struct cc_err *err) {
    struct cc_base_tag copy cc_cleanup(cc_base_tag_done) = {0};
    bool is_usable = false;

    *ret = (struct vk_cached_source){0};
    if (!vk_registry(provider) || (provider->options.cached_snapshots_max == 0 && !provider->options.disk_space.ops))
        return 0;
    int rc = cc_base_tag_read(vk_registry(provider), vm_name, reference, &copy, err);

    ret->is_fork = rc == 0 && copy.manifest && vk_download_is_for_fork(provider, vm_name, copy.manifest);
    if (rc == 0 && copy.manifest && cc_strmap_has(&copy.manifest->annotations, CC_ANNOTATION_COPIED_FROM))
        rc = check_key(provider, namespace, cc_manifest_key(copy.manifest), &is_usable, err);
    if (rc == 0 && is_usable)
        rc = find(provider, namespace, vm_name, &copy, ret, err);
    return rc == 0 ? 0 : cc_err_wrap(err, "pull hibernation snapshot %s", vm_name);
}
