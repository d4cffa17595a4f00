#include "provider/host/latest_guard.h"

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/snapshot_owner.h"
#include "obs/log.h"
#include "oci/media_types.h"
#include "oci/reference.h"
#include "provider/host/superseded.h"
#include "provider/host/tag_writes.h"
#include "provider/state/tasks.h"

#define ATTEMPTS 10

struct saved {
    struct cc_manifest_bytes bytes;
    struct cc_manifest *manifest; /* NULL = not read */
};

struct guard {
    struct vk_provider *provider;
    struct cc_arena arena;
    const char *vm_name, *digest;
    struct cc_object_meta pod; /* only its namespace and name */
    struct cc_position replaced;
    struct saved own;
};

static void saved_done(struct saved *saved) {
    cc_manifest_bytes_done(&saved->bytes);
    cc_manifest_free(saved->manifest);
    *saved = (struct saved){0};
}

static void guard_free(void *argument) {
    struct guard *guard = argument;

    saved_done(&guard->own);
    cc_arena_done(&guard->arena);
    free(guard);
}

CC_YIELDS static int fetch(const struct guard *guard, const char *reference, struct saved *ret, struct cc_err *err) {
    const struct cc_registry *registry = vk_registry(guard->provider);

    saved_done(ret);
    int rc = registry->ops->get_manifest(registry->ctx, guard->vm_name, reference, &ret->bytes, err);

    return rc != 0 ? rc : cc_manifest_parse(ret->bytes.body.data, ret->bytes.body.len, &ret->manifest, err);
}

CC_YIELDS static int put_back(const struct guard *guard, struct cc_err *err) {
    const struct cc_registry *registry = vk_registry(guard->provider);

    return registry->ops->put_manifest(registry->ctx, guard->vm_name, CC_TAG_LATEST, CC_TYPE_OCI_MANIFEST,
                                       guard->own.bytes.body.data, guard->own.bytes.body.len, err);
}

static bool is_before(const struct cc_position *left, const struct cc_position *right) {
    enum cc_order order = cc_position_compare(left, right);

    return order == CC_ORDER_UNKNOWN ? left->pod_created_unix_s < right->pod_created_unix_s : order == CC_ORDER_OLDER;
}

/* A user may have set the tag back to a snapshot that it had before. A late write is newer than any of those. */
static bool is_late_write(const struct guard *guard, struct cc_manifest *tagged) {
    struct cc_position found = cc_position_of_manifest(&tagged->annotations);
    struct cc_position own = cc_position_of_manifest(&guard->own.manifest->annotations);
    struct cc_snapshot_owner owner, user;

    cc_snapshot_owner_parse(&tagged->annotations, &owner);
    cc_snapshot_owner_parse(&guard->own.manifest->annotations, &user);
    return found.stage == CC_STAGE_DELETED && is_before(&guard->replaced, &found) && is_before(&found, &own) &&
           !cc_snapshot_owner_refusal(&owner, &user, &tagged->arena);
}

CC_YIELDS static int repair(struct guard *guard, struct cc_err *err) {
    struct saved tagged cc_cleanup(saved_done) = {0};
    int rc = guard->own.manifest ? 0 : fetch(guard, guard->digest, &guard->own, err);

    if (rc == 0)
        rc = fetch(guard, CC_TAG_LATEST, &tagged, err);
    if (rc != 0 || !is_late_write(guard, tagged.manifest))
        return rc == CC_NOT_FOUND ? 0 : rc;
    rc = vk_superseded_keep(guard->provider, &guard->pod, guard->vm_name, CC_TAG_LATEST,
                            "the guest of an earlier pod has displaced :latest, and", err);
    return rc != 0 && cc_code_is_transient(rc) ? rc : put_back(guard, err);
}

CC_YIELDS static void watch(struct guard *guard) {
    int64_t wait_ms = CC_REGISTRY_CALL_MS + guard->provider->options.late_write_ms;
    struct cc_err err = {0};

    /* Some registries forget a manifest as soon as it has lost its tag. */
    cc_ignore(fetch(guard, guard->digest, &guard->own, &err), "the repair reads it again");
    for (int attempt = 0; attempt < ATTEMPTS; attempt++) {
        if (cc_sleep_ms(wait_ms, NULL) != 0 || repair(guard, &err) == 0)
            return;
    }
    cc_log_warn(":" CC_TAG_LATEST " may name an older snapshot than the last one that was pushed",
                CC_KV("vm", guard->vm_name), CC_KV("pushed", guard->digest), CC_KV("error", err.msg));
}

CC_YIELDS static void run(void *argument) {
    struct guard *guard = argument;

    if (cc_repository_is_valid(guard->vm_name) && cc_digest_is_valid(guard->digest))
        watch(guard);
    if (!cc_fiber_is_canceled())
        vk_tag_writes_set_guard(guard->provider, guard->digest, NULL);
}

static const char *copy_field(struct guard *guard, const json_t *record, const char *key) {
    return cc_arena_strdup(&guard->arena, cc_text_or(cc_json_text(record, key), ""));
}

static void start(struct vk_provider *provider, const char *digest, const json_t *record) {
    struct guard *guard = CC_NEW(struct guard);
    struct cc_strmap position = {0};

    guard->provider = provider;
    guard->digest = cc_arena_strdup(&guard->arena, digest);
    guard->vm_name = copy_field(guard, record, "vm");
    guard->pod.namespace = copy_field(guard, record, "namespace");
    guard->pod.name = copy_field(guard, record, "pod");
    cc_strmap_set(&position, &guard->arena, CC_ANNOTATION_POSITION, copy_field(guard, record, "replaced"));
    guard->replaced = cc_position_of_manifest(&position);
    vk_task_start(provider, "latest guard", run, guard, guard_free);
}

void vk_latest_guard_start(struct vk_provider *provider, const struct cc_object_meta *pod, const char *vm_name,
                           const char *digest, const struct cc_position *replaced) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strmap position = {0};

    if (provider->options.late_write_ms == 0)
        return;
    cc_position_apply(replaced, &position, &arena);
    json_t *record = json_pack("{s:s, s:s, s:s, s:s}", "vm", vm_name, "namespace", pod->namespace, "pod", pod->name,
                               "replaced", cc_strmap_text(&position, CC_ANNOTATION_POSITION));

    start(provider, digest, record);
    vk_tag_writes_set_guard(provider, digest, record);
}

void vk_latest_guards_resume(struct vk_provider *provider) {
    json_t *record, *records = vk_registry(provider) ? vk_tag_writes_guards(provider) : NULL;
    const char *digest;

    json_object_foreach (records, digest, record) {
        start(provider, digest, record);
    }
}
