/* A node resumes from a local copy that the manifest does not name in two cases: the pod committed a higher epoch
 * whose manifest is gone, or the node itself pushed the manifest before it saved the copy. A copy that an earlier
 * release imported from `:latest` is no save. It is recognised by its description, which equals that of `:latest` or
 * names an earlier start of the VM than the manifest's. */
#include "provider/host/wake_source.h"

#include "base/alloc.h"
#include "base/text.h"
#include "meta/keys.h"
#include "meta/vm_name_hash.h"
#include "obs/log.h"
#include "oci/reference.h"
#include "provider/host/cached_source.h"
#include "provider/host/local_snapshots.h"
#include "provider/host/copy_removal.h"
#include "provider/host/space.h"

enum local_verdict { LOCAL_USE, LOCAL_AHEAD, LOCAL_ABSENT, LOCAL_STALE, LOCAL_STALE_BY_V3 };

/* The local copy against the tag. Only "the tag names another snapshot", and no earlier one, makes it stale. */
static int judge_local(struct vk_provider *provider, const char *vm_name, const struct vk_committed *committed,
                       const struct vk_snapshot_record *local, struct cc_arena *arena, enum local_verdict *ret,
                       struct cc_err *err) {
    const struct cc_registry *registry = vk_registry(provider);
    struct cc_snapshot_identity identity = {0};
    bool is_ahead = false;
    int rc;

    if (!registry) {
        vk_count1(provider->metrics.snapshot_verify, "ok");
        *ret = LOCAL_USE;
        return 0;
    }
    /* A digest fixes the manifest and its config, so the registry could only repeat what was pushed. */
    bool is_pushed = committed->copy_id && cc_text_equal(committed->copy_id, local->id);

    rc = is_pushed ? 0 : vk_committed_identify(provider, vm_name, committed, local, arena, &identity, err);
    if (is_pushed || (rc == 0 && cc_text_equal(identity.snapshot_id, local->id))) {
        vk_count1(provider->metrics.snapshot_verify, "ok");
        *ret = LOCAL_USE;
        return 0;
    }
    if (rc == 0)
        rc = vk_copy_is_ahead(provider, vm_name, local, committed, &identity, &is_ahead, err);
    if (is_ahead) {
        cc_log_warn("the tag names an earlier snapshot, the guest resumes from the local copy", CC_KV("vm", vm_name),
                    CC_KV("tag", identity.snapshot_id), CC_KV("copy", local->id));
        vk_count1(provider->metrics.snapshot_verify, "ok");
        *ret = LOCAL_AHEAD;
        return 0;
    }
    if (rc == 0) {
        vk_count1(provider->metrics.snapshot_verify, "stale");
        *ret = identity.is_incremental ? LOCAL_STALE_BY_V3 : LOCAL_STALE;
        return 0;
    }
    if (rc == CC_NOT_FOUND) {
        vk_count1(provider->metrics.snapshot_verify, "stale");
        /* It may be the only copy of the guest: neither used nor removed (decision 49). */
        return cc_err_set(err, CC_NOT_FOUND,
                          "pull hibernation snapshot %s: tag %s:%s is absent; local snapshot %s (%s) is kept, not used",
                          vm_name, vm_name, CC_TAG_HIBERNATE, local->name, local->id);
    }
    vk_count1(provider->metrics.snapshot_verify, "error");
    return cc_err_wrap(err, "verify local snapshot %s", vm_name);
}

/* Without a copy beside it, as a pod that was deleted by force leaves it. It may be of another guest of that name,
 * unless this node pushed the snapshot after it had saved the baseline. */
static int judge_lone_baseline(struct vk_provider *provider, const char *vm_name, const char *reference,
                               struct cc_arena *arena, struct cc_err *err) {
    const struct cc_registry *registry = vk_registry(provider);
    const struct vk_runtime *runtime = &provider->options.runtime;
    const char *name = cc_arena_printf(arena, "%s%s", CC_FORK_PREFIX, vm_name);
    struct vk_snapshot_record *baseline cc_cleanup(vk_snapshot_record_free_p) = NULL;
    struct cc_snapshot_identity identity = {0};

    if (!registry)
        return 0;
    int rc = runtime->ops->snapshot_inspect(runtime->ctx, name, &baseline, err);

    if (rc == CC_NOT_FOUND)
        return 0;
    if (rc == 0)
        rc = cc_snapshot_identify(registry, vm_name, reference, arena, &identity, err);
    if (rc != 0)
        return cc_err_wrap(err, "verify fork baseline %s", name);
    if (cc_text_equal(identity.from_node, provider->options.node_name) &&
        !vk_tag_is_behind(provider, &identity, baseline->created_unix_s))
        return 0;
    return vk_baseline_remove(provider, vm_name, err);
}

static int pull(struct vk_provider *provider, const char *namespace, const char *vm_name, const char *reference,
                struct cc_arena *arena, struct vk_wake_source *ret, struct cc_err *err) {
    const struct vk_runtime *runtime = &provider->options.runtime;
    const char *import = cc_arena_printf(arena, "%s%s", vm_name, CC_IMPORT_SUFFIX);
    struct cc_mono start = cc_now_mono();
    int rc;

    if (!vk_registry(provider))
        return cc_err_set(err, CC_NOT_FOUND, "local snapshot %s is absent and no puller configured", vm_name);
    rc = vk_snapshots_pull(provider->options.snapshots, namespace, vm_name, reference, import, false, err);
    vk_count1(provider->metrics.snapshot_pull, rc == 0 ? "ok" : "failed");
    if (rc != 0)
        return cc_err_wrap(err, "pull hibernation snapshot %s", vm_name);
    vk_observe_since(provider->metrics.pull_seconds, start, NULL);
    ret->snapshot = import;
    ret->label = "registry";
    ret->release = true;
    if (runtime->ops->snapshot_inspect(runtime->ctx, import, &ret->record, err) != 0) {
        vk_wake_source_release(provider, ret);
        return cc_err_wrap(err, "inspect imported snapshot %s", import);
    }
    return 0;
}

/* Best effort: false leads to the pull. */
static bool fetch_from_peer(struct vk_provider *provider, const char *namespace, const char *vm_name,
                            struct vk_peer_source *source, struct cc_arena *arena, struct vk_wake_source *ret) {
    struct cc_mono start = cc_now_mono();
    struct cc_err err = {0};
    bool was_tried = false;

    if (vk_runtime_require(&provider->options.runtime, VK_FEATURE_FROM_DIR, NULL) != 0)
        return false;
    int rc =
        vk_snapshots_peer_restore(provider->options.snapshots, namespace, vm_name, arena, source, &was_tried, &err);

    if (was_tried)
        vk_count1(provider->metrics.peer_restore, rc == 0 ? "ok" : "failed");
    if (rc != 0) {
        if (rc != CC_UNSUPPORTED)
            cc_log_warn("no snapshot from a peer, it is pulled", CC_KV("vm", vm_name), CC_KV("error", err.msg));
        return false;
    }
    vk_observe_since(provider->metrics.peer_seconds, start, namespace);
    ret->directory = source->directory;
    ret->record = source->record;
    ret->open_addresses = source->open_addresses;
    ret->label = cc_arena_printf(arena, "peer %s", source->node);
    ret->release = true;
    return true;
}

static int fetch(struct vk_provider *provider, const char *namespace, const char *vm_name, const char *reference,
                 struct cc_arena *arena, struct vk_wake_source *ret, struct cc_err *err) {
    struct vk_cached_source cached;
    struct vk_peer_source peer = {.reference = reference};

    if (vk_cached_source_find(provider, namespace, vm_name, reference, &cached, err) != 0)
        return err->code;
    ret->is_fork = cached.is_fork;
    if (cached.entry) {
        ret->cached = cached.entry;
        ret->is_cache_hit = cached.is_hit;
        ret->record = cached.record;
        ret->snapshot = cached.entry->name;
        ret->label = cached.is_hit ? "the node's snapshot cache" : "registry";
        return 0;
    }
    if (fetch_from_peer(provider, namespace, vm_name, &peer, arena, ret))
        return 0;
    if (cc_fiber_is_canceled())
        return cc_err_set(err, CC_CANCELED, "restore %s was cancelled", vm_name);
    int rc = pull(provider, namespace, vm_name, reference, arena, ret, err);

    if (rc == 0 || !peer.is_skipped || cc_fiber_is_canceled() || vk_space_is_refusal(err))
        return rc;
    cc_log_warn("snapshot not pulled, the node that pushed it is asked", CC_KV("vm", vm_name),
                CC_KV("error", err->msg));
    *ret = (struct vk_wake_source){.snapshot = "", .directory = "", .is_fork = cached.is_fork};
    peer.has_pull_failed = true;
    return fetch_from_peer(provider, namespace, vm_name, &peer, arena, ret) ? 0 : rc;
}

int vk_wake_source_resolve(struct vk_provider *provider, const char *namespace, const char *vm_name,
                           const struct vk_committed *committed, struct vk_tag_guard guard, struct cc_arena *arena,
                           struct vk_wake_source *ret, struct cc_err *err) {
    const struct vk_runtime *runtime = &provider->options.runtime;
    struct vk_snapshot_record *local cc_cleanup(vk_snapshot_record_free_p) = NULL;
    const char *reference = committed->reference;
    enum local_verdict verdict = LOCAL_ABSENT;
    int rc;

    *ret = (struct vk_wake_source){.snapshot = "", .directory = ""};
    if (vk_copy_removal_finish(provider, vm_name, err) != 0)
        return err->code;
    rc = runtime->ops->snapshot_inspect(runtime->ctx, vm_name, &local, err);
    if (rc != 0 && rc != CC_NOT_FOUND)
        return cc_err_wrap(err, "inspect local snapshot %s", vm_name);
    if (local) {
        rc = judge_local(provider, vm_name, committed, local, arena, &verdict, err);
        if (rc != 0)
            return rc;
    }
    if (verdict == LOCAL_USE || verdict == LOCAL_AHEAD) {
        if (cc_vm_name_fits_other_namespace(vm_name, namespace) && guard.check(guard.ctx, err) != 0)
            return err->code;
        ret->is_ahead = verdict == LOCAL_AHEAD;
        ret->snapshot = ret->label = cc_arena_strdup(arena, vm_name);
        ret->record = cc_take(local);
        return 0;
    }
    if (guard.check(guard.ctx, err) != 0)
        return err->code;
    rc = verdict == LOCAL_STALE    ? vk_stale_copy_remove(provider, vm_name, err)
         : verdict == LOCAL_ABSENT ? judge_lone_baseline(provider, vm_name, reference, arena, err)
                                   : 0;
    if (rc == 0)
        rc = fetch(provider, namespace, vm_name, reference, arena, ret, err);
    if (rc != 0 || verdict != LOCAL_STALE_BY_V3)
        return rc;
    /* Packs are older than their tag. Should one be damaged, the outdated copy is the best that is left. */
    rc = vk_stale_copy_remove(provider, vm_name, err);
    if (rc != 0)
        vk_wake_source_release(provider, ret);
    return rc;
}

void vk_wake_source_release(struct vk_provider *provider, struct vk_wake_source *source) {
    vk_snapshot_record_free(cc_take(source->record));
    vk_cache_release(provider, cc_take(source->cached));
    if (source->release && *source->directory)
        vk_snapshots_drop_staged(provider->options.snapshots, source->directory);
    else if (source->release)
        vk_snapshot_remove_later(provider, source->snapshot);
    source->release = false;
}
