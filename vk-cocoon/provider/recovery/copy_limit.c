#include "provider/recovery/copy_limit.h"

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/vm_name_hash.h"
#include "obs/log.h"
#include "provider/host/copy_removal.h"
#include "provider/host/evidence.h"
#include "provider/recovery/snapshot_gc.h"
#include "provider/state/access.h"
#include "provider/state/pods.h"
#include "snapshots/disk_usage.h"
#include "oci/reference.h"

#define DEFAULT_DIVISOR 10 /* of the file system's size */
#define FULL_FACTOR 2      /* a tag that is deleted just before its copy is judged must not close the node */
#define OWNERS_MAX 4096
#define PAUSE_MS 1000 /* the deletes of a drain share their passes */

/* What one guest has left: its copy, its fork baseline, or both. */
struct leftover {
    const char *vm_name, *namespace;
    const char *copy_id; /* NULL = none */
    int64_t created_unix_s, bytes;
};

struct pass {
    struct vk_provider *provider;
    struct cc_arena arena;
    struct leftover *leftovers;
    size_t count;
    int64_t limit_bytes;
};

static void remember_owner(struct vk_provider *provider, const char *vm_name, const char *namespace) {
    json_t *owners = provider->copies.owners;

    if (json_object_size(owners) >= OWNERS_MAX)
        json_object_del(owners, json_object_iter_key(json_object_iter(owners)));
    cc_json_set_text(owners, vm_name, namespace);
}

void vk_copy_limit_notice(struct vk_provider *provider, const struct cc_pod *pod) {
    if (!cc_pod_is_managed(pod))
        return;
    remember_owner(provider, cc_pod_annotation(pod, CC_KEY_VM_NAME), pod->base.meta.namespace);
    cc_event_set(&provider->copies.is_due);
}

/* Guests of unknown namespaces share the limit of "". */
static const char *namespace_of(struct pass *pass, const char *vm_name) {
    const char *known = json_string_value(json_object_get(pass->provider->copies.owners, vm_name));
    const char *namespace = known ? cc_arena_strdup(&pass->arena, known) : cc_vm_name_namespace(vm_name, &pass->arena);
    struct vk_evidence tag = {0};

    if (!namespace) {
        vk_evidence_lookup(pass->provider, vm_name, &pass->arena, &tag);
        namespace = tag.owner.namespace;
    }
    if (!known && tag.kind != VK_EVIDENCE_UNAVAILABLE)
        remember_owner(pass->provider, vm_name, namespace);
    return namespace;
}

static struct leftover *leftover_of(struct pass *pass, const char *vm_name) {
    for (size_t i = 0; i < pass->count; i++) {
        if (cc_text_equal(pass->leftovers[i].vm_name, vm_name))
            return &pass->leftovers[i];
    }
    pass->leftovers[pass->count] = (struct leftover){.vm_name = vm_name, .namespace = namespace_of(pass, vm_name)};
    return &pass->leftovers[pass->count++];
}

static void add_snapshot(struct pass *pass, const char *id, const char *name, int64_t created_unix_s) {
    const struct vk_provider_options *options = &pass->provider->options;
    const char *vm_name = name + (cc_text_starts_with(name, CC_FORK_PREFIX) ? strlen(CC_FORK_PREFIX) : 0);

    if (!vk_name_is_of_guest(&options->grants, vm_name) || vk_snapshot_is_used(pass->provider, vm_name))
        return;
    if (vk_name_is_pulled(name) || !cc_text_equal(vk_name_of_snapshot(name, &pass->arena), vm_name)) {
        vk_snapshot_gc_one(pass->provider, id, name, created_unix_s);
        return;
    }
    struct leftover *leftover = leftover_of(pass, vm_name);

    leftover->bytes += vk_disk_usage_of(cc_arena_printf(&pass->arena, "%s/%s", options->snapshot_directory, id)).bytes;
    if (vm_name == name) {
        leftover->copy_id = id;
        leftover->created_unix_s = created_unix_s;
    }
}

/* Unknown is not saved. */
static bool is_saved(struct pass *pass, const struct leftover *leftover) {
    const struct cc_registry *registry = vk_registry(pass->provider);
    struct cc_snapshot_identity tag = {0};
    struct cc_err err = {0};

    return registry && leftover->copy_id &&
           cc_snapshot_identify(registry, leftover->vm_name, CC_TAG_HIBERNATE, &pass->arena, &tag, &err) == 0 &&
           cc_text_equal(tag.snapshot_id, leftover->copy_id) &&
           cc_snapshot_check_blobs(registry, leftover->vm_name, CC_TAG_HIBERNATE, &err) == 0;
}

static int oldest_first(const void *left, const void *right) {
    const struct leftover *a = left, *b = right;

    return (a->created_unix_s > b->created_unix_s) - (a->created_unix_s < b->created_unix_s);
}

static int64_t bytes_of(const struct pass *pass, const char *namespace) {
    int64_t bytes = 0;

    for (size_t i = 0; i < pass->count; i++)
        bytes += cc_text_equal(pass->leftovers[i].namespace, namespace) ? pass->leftovers[i].bytes : 0;
    return bytes;
}

static int trim(struct pass *pass, const struct vk_snapshot_list *list, struct cc_err *err) {
    pass->leftovers = CC_ARENA_ARRAY(&pass->arena, struct leftover, list->count + 1);
    for (size_t i = 0; i < list->count && !cc_fiber_is_canceled(); i++)
        add_snapshot(pass, list->items[i].id, list->items[i].name, list->items[i].created_unix_s);
    qsort(pass->leftovers, pass->count, sizeof *pass->leftovers, oldest_first);
    if (vk_copy_removal_finish(pass->provider, NULL, err) != 0)
        return err->code;
    for (struct leftover *item = pass->leftovers; item < pass->leftovers + pass->count; item++) {
        /* A pod may have come while the registry was asked. */
        if (bytes_of(pass, item->namespace) <= pass->limit_bytes || !is_saved(pass, item) ||
            vk_snapshot_is_used(pass->provider, item->vm_name) || vk_snapshot_is_needed(pass->provider, item->vm_name))
            continue;
        if (vk_copy_remove(pass->provider, item->vm_name, item->copy_id, err) != 0)
            return err->code;
        cc_log_info("local copy removed: its namespace is over its limit", CC_KV("snapshot", item->vm_name),
                    CC_KV("namespace", item->namespace));
        item->bytes = 0;
    }
    return 0;
}

static int run_pass(struct vk_provider *provider, struct cc_err *err) {
    const struct vk_provider_options *options = &provider->options;
    struct vk_disk_usage all = vk_disk_usage_of(options->snapshot_directory);
    struct vk_snapshot_list list cc_cleanup(vk_snapshot_list_done) = {0};
    struct pass pass = {.provider = provider, .limit_bytes = options->copy_limit_bytes};

    if (pass.limit_bytes == 0)
        pass.limit_bytes = all.file_system_bytes / DEFAULT_DIVISOR;
    if (all.bytes > pass.limit_bytes && options->runtime.ops->snapshot_list(options->runtime.ctx, &list, err) != 0)
        return err->code;
    int rc = trim(&pass, &list, err);

    json_object_clear(provider->copies.full);
    for (size_t i = 0; i < pass.count; i++) {
        if (bytes_of(&pass, pass.leftovers[i].namespace) / FULL_FACTOR > pass.limit_bytes)
            cc_json_set_bool(provider->copies.full, pass.leftovers[i].namespace, true);
    }
    cc_arena_done(&pass.arena);
    return rc;
}

static bool await_next_pass(struct vk_provider *provider) {
    CC_DEADLINE_MS(VK_COPY_LIMIT_PASS_MS);

    if (cc_sleep_ms(PAUSE_MS, NULL) == 0)
        cc_ignore(cc_event_wait(&provider->copies.is_due, NULL), "a timeout means that a pass is due");
    return !cc_fiber_is_canceled();
}

void vk_copy_limit_loop(void *argument) {
    struct vk_provider *provider = argument;

    do {
        struct cc_err err = {0};

        cc_event_clear(&provider->copies.is_due);
        if (run_pass(provider, &err) != 0 && err.code != CC_CANCELED)
            cc_log_warn("local copies are not within their limit yet", CC_KV("error", err.msg));
    } while (await_next_pass(provider));
}
