/* A host that is short of space removes the snapshot from which a guest has resumed, once that guest runs and its
 * pod has the VM's id. Without a registry, the guest then has no earlier state to return to.
 *
 * Every ten minutes vk-cocoon checks the snapshots named `vk-...` that none of its pods uses. It removes:
 * - imports, pulls by digest (`vk-pulled-...`: forced pulls, and clone sources that are a guest's snapshot), and
 *   captures that a crash left;
 * - a local copy whose tag names another snapshot, unless that is an earlier one from this node;
 * - a local copy that has had no tag for 24 hours, or has none and whose set is gone and kept nothing, unless a pod
 *   or a CocoonSet may still resume from it.
 *
 * It spares the entries of the snapshot cache. A snapshot whose deferred read-back is pending stays too, and its
 * check begins at once. */
#include "provider/recovery/snapshot_gc.h"

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"
#include "meta/records.h"
#include "obs/log.h"
#include "oci/reference.h"
#include "provider/host/copy_age.h"
#include "provider/host/local_snapshots.h"
#include "provider/host/snapshot_cache.h"
#include "provider/host/tenants.h"
#include "provider/ops/save_time.h"
#include "provider/state/entry.h"
#include "provider/state/names.h"
#include "snapshots/incremental.h"
#include "provider/state/access.h"
#include "snapshots/open_addresses.h"

#define OWN_PREFIX "vk-"
#define UNTAGGED_MS ((int64_t)24 * 3600 * 1000)

/* A copy beside which each look since then has found no tag. */
struct vk_untagged {
    UT_hash_handle hh;
    char *id;
    struct cc_mono since;
    uint64_t pass; /* that found it so last */
};

/* VM names and clone sources of every tracked pod, and every VM of this host. */
static void collect_used(struct vk_provider *provider, struct cc_arena *arena, struct cc_strlist *ret) {
    struct vk_entry *entry, *next_entry;
    struct vk_named *named, *next_named;

    HASH_ITER (hh, provider->entries, entry, next_entry) {
        const char *repository, *tag, *image = vk_entry_annotation(entry, CC_KEY_IMAGE);

        if (!entry->pod || !cc_pod_is_managed(entry->pod))
            continue;
        cc_strlist_add_unique(ret, arena, vk_entry_annotation(entry, CC_KEY_VM_NAME));
        if (entry->pulled_source)
            cc_strlist_add_unique(ret, arena, entry->pulled_source);
        if (cc_text_is_empty(image))
            continue;
        cc_ref_split(image, arena, &repository, &tag);
        cc_strlist_add_unique(ret, arena, cc_local_snapshot_name(repository, tag, arena));
    }
    HASH_ITER (hh, provider->named, named, next_named)
        cc_strlist_add_unique(ret, arena, named->name);
}

bool vk_snapshot_is_used(struct vk_provider *provider, const char *base) {
    struct cc_arena arena = {0};
    struct cc_strlist used = {0};
    bool found;

    collect_used(provider, &arena, &used);
    found = cc_strlist_has(&used, base) || vk_cache_has_name(provider, base);
    cc_arena_done(&arena);
    return found;
}

static void remove_one(struct vk_provider *provider, const char *name) {
    struct cc_err err = {0};

    if (vk_snapshot_is_needed(provider, name))
        return;
    if (vk_snapshot_remove(provider, name, &err) != 0)
        cc_log_warn("unused local snapshot not removed", CC_KV("snapshot", name), CC_KV("error", err.msg));
    else
        cc_log_info("unused local snapshot removed", CC_KV("snapshot", name));
}

/* The age of the copy says nothing: its guest may have slept on its tag for months, until the registry lost it. */
static bool is_untagged_for_long(struct vk_provider *provider, const char *id) {
    struct vk_untagged *untagged = NULL;

    HASH_FIND_STR(provider->untagged, id, untagged);
    if (!untagged) {
        untagged = CC_NEW(struct vk_untagged);
        untagged->id = cc_xstrdup(id);
        untagged->since = cc_now_mono();
        HASH_ADD_KEYPTR(hh, provider->untagged, untagged->id, strlen(untagged->id), untagged);
    }
    untagged->pass = provider->gc_passes;
    return cc_mono_diff_ms(cc_now_mono(), untagged->since) >= UNTAGGED_MS;
}

static void drop_untagged(struct vk_provider *provider, struct vk_untagged *untagged) {
    /* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): its neighbours in the table are alive */
    HASH_DEL(provider->untagged, untagged);
    free(untagged->id);
    free(untagged);
}

void vk_untagged_forget(struct vk_provider *provider, uint64_t before_pass) {
    struct vk_untagged *untagged, *next;

    /* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): the next one was read before this one is freed */
    HASH_ITER (hh, provider->untagged, untagged, next) {
        if (untagged->pass < before_pass)
            drop_untagged(provider, untagged);
    }
}

struct sleeper {
    const char *vm_name;
    bool is_found;
};

static int look_at_pod(void *ctx, const json_t *item, struct cc_err *err) {
    struct sleeper *sleeper = ctx;
    struct cc_object *object = NULL;

    if (cc_pod_decode(item, &object, err) != 0)
        return err ? err->code : CC_PROTOCOL;
    const struct cc_pod *pod = cc_pod_of(object);

    sleeper->is_found = sleeper->is_found || (cc_text_equal(cc_pod_annotation(pod, CC_KEY_VM_NAME), sleeper->vm_name) &&
                                              cc_text_is_empty(cc_pod_annotation(pod, CC_KEY_VM_ID)));
    cc_object_unref(object);
    return 0;
}

static int look_at_set(void *ctx, const json_t *item, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const json_t *annotations = cc_json_path(item, "metadata", "annotations", NULL);
    struct sleeper *sleeper = ctx;
    struct cc_reclaim_record record;

    cc_ignore(err, "a record that cannot be read lists nothing");
    cc_reclaim_parse(cc_text_or(cc_json_text(annotations, CC_KEY_HIBERNATE_RECLAIM), ""), &arena, &record);
    sleeper->is_found = sleeper->is_found || cc_strlist_has(&record.vms, sleeper->vm_name);
    return 0;
}

/* Time alone deletes nothing: the copy stays while a pod or a set may still resume from it. A pod whose restore fails
 * for want of the tag is tracked by nobody between its tries, and may be on another node; one that has its VM needs no
 * copy. A released set has no pod, only its record. */
static bool is_awaited(struct vk_provider *provider, const char *vm_name) {
    struct cc_kube_selection pods = {.resource = &cc_pod_resource, .namespace = ""};
    struct cc_kube_selection sets = {.resource = &cc_cocoonset_resource, .namespace = ""};
    struct sleeper sleeper = {.vm_name = vm_name};
    struct cc_err err = {0};
    int rc = cc_kube_list(provider->options.kube, &pods, look_at_pod, NULL, &sleeper, NULL, &err);

    if (rc == 0 && !sleeper.is_found)
        rc = cc_kube_list(provider->options.kube, &sets, look_at_set, NULL, &sleeper, NULL, &err);
    if (rc != 0)
        cc_log_warn("local snapshot without a tag kept: pods and CocoonSets could not be listed",
                    CC_KV("snapshot", vm_name), CC_KV("error", err.msg));
    return rc != 0 || sleeper.is_found;
}

/* A pod of this node that is not tracked may still need its copy: the tag may be a late write of another node. */
static bool has_pod_here(struct vk_provider *provider, const char *vm_name) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_kube_selection pods = {.resource = &cc_pod_resource,
                                     .namespace = "",
                                     .field_selector =
                                         cc_arena_printf(&arena, "spec.nodeName=%s", provider->options.node_name)};
    struct sleeper search = {.vm_name = vm_name};

    return cc_kube_list(provider->options.kube, &pods, look_at_pod, NULL, &search, NULL, &(struct cc_err){0}) != 0 ||
           search.is_found;
}

/* Only what the registry positively says makes a copy superfluous. *ret_is_disposed_of: its sandbox was deleted. */
static bool is_superfluous(struct vk_provider *provider, const char *base, const char *id, int64_t created_unix_s,
                           bool *ret_is_disposed_of) {
    const struct cc_registry *registry = vk_registry(provider);
    struct cc_snapshot_identity identity = {0};
    struct cc_arena arena = {0};
    struct cc_err err = {0};
    bool result = false;
    int rc;

    if (!registry)
        return false;
    rc = cc_snapshot_identify(registry, base, CC_TAG_HIBERNATE, &arena, &identity, &err);
    *ret_is_disposed_of = rc == CC_NOT_FOUND && vk_tenant_has_disposed_of(provider, base);
    if (rc == 0)
        result = !cc_text_is_empty(identity.snapshot_id) && !cc_text_equal(identity.snapshot_id, id) &&
                 !vk_tag_is_behind(provider, &identity, created_unix_s);
    else if (rc == CC_NOT_FOUND)
        result = *ret_is_disposed_of || is_untagged_for_long(provider, id); /* it may be a push that is still owed */
    else
        cc_log_debug("local snapshot kept, its tag is unknown", CC_KV("snapshot", base), CC_KV("error", err.msg));
    cc_arena_done(&arena);
    return result && !(rc == 0 ? has_pod_here(provider, base) : is_awaited(provider, base));
}

static void remove_stale(struct vk_provider *provider, const char *base) {
    struct cc_err err = {0};

    if (vk_snapshot_is_needed(provider, base))
        return;
    if (vk_stale_copy_remove(provider, base, &err) != 0)
        cc_log_warn("local snapshot not removed, the next pass tries again", CC_KV("snapshot", base),
                    CC_KV("error", err.msg));
}

void vk_snapshot_gc_one(struct vk_provider *provider, const char *id, const char *name, int64_t created_unix_s) {
    char *base cc_cleanup(cc_free_p) = cc_xstrdup(name);
    bool is_import = cc_text_ends_with(name, CC_IMPORT_SUFFIX), is_disposed_of = false;

    if (cc_text_starts_with(name, OWN_PREFIX) && cc_text_ends_with(name, CC_CAPTURE_SUFFIX) &&
        !vk_snapshot_is_used(provider, name)) {
        base[strlen(name) - strlen(CC_CAPTURE_SUFFIX)] = '\0';
        const struct vk_entry *entry = vk_entry_of_vm(provider, NULL, base);

        if (!entry || (entry->inbox.action != VK_ACTION_CAPTURE && !entry->capture.is_pre_copying))
            remove_one(provider, name);
        return;
    }
    if (is_import)
        base[strlen(name) - strlen(CC_IMPORT_SUFFIX)] = '\0';
    if (!cc_text_starts_with(base, OWN_PREFIX) || vk_snapshot_is_used(provider, base))
        return;
    if (vk_name_is_pulled(base))
        vk_save_time_note_leftover(provider, created_unix_s);
    if (is_import || vk_name_is_pulled(base) || strchr(base, ':')) {
        remove_one(provider, name);
        return;
    }
    /* The look-up took time: a pod may have come meanwhile. */
    if (!is_superfluous(provider, base, id, created_unix_s, &is_disposed_of) || vk_snapshot_is_used(provider, base))
        return;
    if (is_disposed_of)
        vk_snapshots_forget_packs(provider->options.snapshots, base);
    remove_stale(provider, base);
}

void vk_snapshot_gc_once(struct vk_provider *provider) {
    const struct vk_runtime *runtime = &provider->options.runtime;
    struct vk_snapshot_list list = {0};
    struct cc_err err = {0};
    uint64_t pass = ++provider->gc_passes;

    vk_tenants_collect(provider);
    if (runtime->ops->snapshot_list(runtime->ctx, &list, &err) != 0) {
        if (err.code != CC_CANCELED)
            cc_log_warn("local snapshots not listed, nothing reclaimed", CC_KV("error", err.msg));
        return;
    }
    vk_open_addresses_sweep(provider->options.snapshots, &list);
    for (size_t i = 0; i < list.count && !cc_fiber_is_canceled(); i++)
        vk_snapshot_gc_one(provider, list.items[i].id, list.items[i].name, list.items[i].created_unix_s);
    vk_snapshot_list_done(&list);
    vk_untagged_forget(provider, pass);
}

void vk_snapshot_gc_loop(void *argument) {
    struct vk_provider *provider = argument;

    do {
        vk_snapshot_gc_once(provider);
        vk_snapshots_trim_packs(provider->options.snapshots);
    } while (cc_sleep_ms(VK_SNAPSHOT_GC_PASS_MS, NULL) == 0);
}
