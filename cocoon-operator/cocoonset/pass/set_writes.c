#include "cocoonset/pass/set_writes.h"

#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "kube/patch.h"
#include "meta/vm_spec.h"
#include "obs/log.h"
#include "pods/live.h"
#include "pods/versioned.h"
#include "store/copies.h"

#define ANNOTATIONS_BYTES_MAX ((size_t)256 * 1024) /* the API server's limit for all keys and values of an object */
#define SMALL_ANNOTATIONS_BYTES 512                /* the keys of the records, and what else a suspend writes */
#define NAME_LISTS 4 /* a VM may be in three lists of the reclaim record, and in delete-vm-names */

/* The server has an older set than this reconcile knew before it asked: etcd was restored, and every cache may hold a
 * history that no longer exists. */
static void relist_caches(const struct op_pass *pass) {
    cc_log_warn("the API server has an older version of the set than the cache, listing again");
    cc_cache_relist(pass->controller->options.sets);
    cc_cache_relist(pass->controller->options.pods);
    cc_cache_relist(pass->controller->options.hibernations);
    cc_cache_relist(pass->controller->options.snapshots);
}

void op_pass_replace_set(struct op_pass *pass, const struct cc_cocoonset *newer) {
    if (cc_text_equal(newer->base.meta.uid, pass->set->base.meta.uid) && newer->base.meta.generation < pass->generation)
        relist_caches(pass);
    op_pass_retire(pass, &pass->set->base);
    pass->set = cc_cocoonset_of(cc_object_ref(&newer->base));
}

int op_pass_patch_set(struct op_pass *pass, const char *subresource, const json_t *patch, struct cc_err *err) {
    struct cc_kube_ref ref = {&cc_cocoonset_resource, op_pass_namespace(pass), op_pass_set_name(pass), subresource};
    struct cc_object *newer = NULL;
    int rc = op_patch_versioned(pass->controller->options.kube, pass->controller->options.sets, &ref,
                                &pass->set->base.meta, patch, &newer, err);
    if (rc != 0)
        return rc;
    op_pass_replace_set(pass, cc_cocoonset_of(newer));
    cc_object_unref(newer);
    return op_pass_is_overtaken(pass) ? cc_err_set(err, CC_CONFLICT, "the spec was edited meanwhile") : 0;
}

/* The version that the reconcile has is not kept a second time, since every guest of a large set may ask. */
int op_pass_read_set(struct op_pass *pass, const struct cc_cocoonset **ret, struct cc_err *err) {
    const struct cc_object_meta *known = &pass->set->base.meta;
    struct cc_kube_ref ref = op_pass_ref(pass, &cc_cocoonset_resource, known->name);
    const struct cc_object *live;
    int rc = op_read_live(pass->controller->options.kube, &ref, &live, err);
    *ret = cc_cocoonset_of(live);
    if (!live)
        return rc == 0 ? 0 : cc_err_wrap(err, "read the set past the cache");
    if (cc_resource_version_is_newer(known->resource_version, live->meta.resource_version))
        relist_caches(pass);
    cc_cache_observe(pass->controller->options.sets, live);
    if (cc_text_equal(live->meta.uid, known->uid) && live->meta.generation == known->generation &&
        cc_text_equal(live->meta.resource_version, known->resource_version) &&
        cc_strmap_equal(&live->meta.annotations, &known->annotations)) {
        *ret = pass->set;
        cc_object_unref(live);
    } else {
        op_pass_retire(pass, live);
    }
    return 0;
}

/* The response to any write brings the newest version of the set, but the reconcile keeps the records it began with. */
int op_pass_confirm_set(struct op_pass *pass, struct cc_err *err) {
    const struct cc_cocoonset *live;
    int rc = op_pass_read_set(pass, &live, err);
    if (rc != 0 || (live && live == pass->set && live->base.meta.generation == pass->generation &&
                    cc_text_equal(op_pass_set_annotation(pass, CC_KEY_SNAPSHOTS), pass->written.memories) &&
                    cc_text_equal(op_pass_set_annotation(pass, CC_KEY_HIBERNATE_RECLAIM), pass->written.record)))
        return rc;
    return cc_err_set(err, CC_CONFLICT, "the set was changed meanwhile");
}

static bool is_refused_version_cached(const struct op_pass *pass) {
    const struct cc_object *cached =
        cc_cache_get(pass->controller->options.sets, op_pass_namespace(pass), op_pass_set_name(pass));
    bool is_cached = cached && cc_text_equal(cached->meta.resource_version, pass->written.refused_version);
    cc_object_unref(cached);
    return is_cached;
}

bool op_pass_refresh_after_conflict(struct op_pass *pass) {
    const struct cc_cocoonset *live;
    if (!pass->written.refused_version)
        return false;
    if (is_refused_version_cached(pass))
        cc_ignore(op_pass_read_set(pass, &live, &(struct cc_err){0}), "the conflict is then retried with backoff");
    return !is_refused_version_cached(pass);
}

/* --- the records -------------------------------------------------------------------------------------------------- */

bool op_pass_record(struct op_pass *pass, const char *vm_name, enum op_vm_change change) {
    if (pass->record.vms.count == 0)
        pass->record.cluster = pass->controller->options.cluster_id;
    bool is_changed =
        change != OP_VM_NO_CHANGE && *vm_name && op_reclaim_apply(&pass->record, vm_name, change, &pass->arena);
    pass->written.is_record_pending |= is_changed;
    return is_changed;
}

void op_pass_record_resume(struct op_pass *pass, bool ends_suspend) {
    pass->record.generation = pass->generation;
    pass->written.is_record_pending = true;
    if (ends_suspend)
        op_reclaim_end_suspend(&pass->record, &pass->arena);
}

/* For this record and the reclaim record together. */
static size_t available_bytes(const struct op_pass *pass) {
    static const char *const rewritten[] = {CC_KEY_SNAPSHOTS, CC_KEY_HIBERNATE_RECLAIM, CC_KEY_SUSPENDING_SINCE};
    size_t used = pass->set->annotation_bytes + SMALL_ANNOTATIONS_BYTES;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(rewritten); i++) {
        const char *value = cc_strmap_get(&pass->set->base.meta.annotations, rewritten[i]);
        used -= value ? strlen(rewritten[i]) + strlen(value) : 0;
    }
    return used < ANNOTATIONS_BYTES_MAX ? ANNOTATIONS_BYTES_MAX - used : 0;
}

int op_memory_check_space(struct op_pass *pass, struct cc_err *err) {
    size_t needed = strlen(cc_text_or(cc_reclaim_encode(&pass->record, &pass->arena), ""));
    if (needed <= available_bytes(pass))
        return 0;
    pass->written.has_store_failed = true;
    return cc_err_set(err, CC_LIMIT,
                      "the record of %zu guests needs %zu bytes, and the set's annotations have %zu left, so no guest "
                      "is stopped; lower spec.agent.replicas or remove annotations",
                      pass->record.vms.count, needed, available_bytes(pass));
}

/* A guest without an entry still has its pod and its tag, so the lists of VM names get their space first. */
static const char *encode_memories(struct op_pass *pass) {
    struct cc_strlist slots;
    pass->memories.uid = pass->set->base.meta.uid;
    pass->memories.key = cc_object_key(&pass->set->base.meta, &pass->arena);
    if (json_object_size(pass->memories.entries) == 0)
        return NULL;
    op_managed_slots(pass->set, &pass->arena, &slots);
    size_t available = available_bytes(pass);
    size_t lists = (slots.count > pass->record.vms.count ? slots.count : pass->record.vms.count) * NAME_LISTS *
                   (CC_VM_NAME_MAX + strlen("'',"));
    op_record_add_former_slots(&pass->memories, &pass->arena, &slots);
    return op_record_encode(&pass->memories, &slots, available > lists ? available - lists : 0, &pass->arena);
}

static void put(const struct op_pass *pass, json_t **patch, const char *key, const char *value) {
    const char *present = cc_strmap_get(&pass->set->base.meta.annotations, key);
    if (value ? present && cc_text_equal(present, value) : !present)
        return;
    *patch = *patch ? *patch : cc_patch_annotations(pass->set->base.meta.uid);
    cc_patch_annotation(*patch, key, value);
}

int op_pass_annotate_set(struct op_pass *pass, const char *key, const char *value, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *patch cc_cleanup(cc_json_decref_p) = NULL;
    const char *version = pass->set->base.meta.resource_version;
    /* The response to an earlier write may have brought records that this reconcile has not read. */
    bool is_current = cc_text_equal(op_pass_set_annotation(pass, CC_KEY_SNAPSHOTS), pass->written.memories) &&
                      cc_text_equal(op_pass_set_annotation(pass, CC_KEY_HIBERNATE_RECLAIM), pass->written.record);
    int rc = is_current ? 0 : cc_err_set(err, CC_CONFLICT, "the set's records were changed meanwhile");

    if (pass->written.is_record_pending)
        put(pass, &patch, CC_KEY_HIBERNATE_RECLAIM, cc_reclaim_encode(&pass->record, &arena));
    if (key)
        put(pass, &patch, key, value);
    if (pass->memories.is_changed && op_memory_is_on(pass) && !op_memory_is_restored(pass))
        put(pass, &patch, CC_KEY_SNAPSHOTS, encode_memories(pass));
    json_t *annotations = cc_json_path(patch, "metadata", "annotations", NULL);
    bool has_memories = json_object_get(annotations, CC_KEY_SNAPSHOTS) != NULL;
    if (has_memories)
        cc_json_set_text(json_object_get(patch, "metadata"), "resourceVersion", version);
    if (rc == 0 && patch)
        rc = op_pass_patch_set(pass, NULL, patch, err);
    if (rc != 0) {
        pass->written.has_store_failed = true;
        pass->written.refused_version = rc == CC_CONFLICT && (has_memories || err->status == 409) ? version : NULL;
        return patch ? cc_err_wrap(err, "write annotation %s", json_object_iter_key(json_object_iter(annotations)))
                     : rc;
    }
    if (has_memories)
        pass->written.memories = op_pass_set_annotation(pass, CC_KEY_SNAPSHOTS);
    if (json_object_get(annotations, CC_KEY_HIBERNATE_RECLAIM))
        pass->written.record = op_pass_set_annotation(pass, CC_KEY_HIBERNATE_RECLAIM);
    pass->written.is_record_pending = pass->memories.is_changed = false;
    return 0;
}

int op_pass_store(struct op_pass *pass, struct cc_err *err) {
    return op_pass_annotate_set(pass, NULL, NULL, err);
}

int op_pass_store_guest(struct op_pass *pass, const struct op_owned_pod *owned, enum op_vm_change change,
                        struct cc_err *err) {
    bool needs_node = change == OP_VM_ON_POD_GONE && !op_pass_registry(pass) && owned->kind == OP_POD_MAIN &&
                      !cc_text_is_empty(owned->pod->node_name);
    if (cc_pod_is_managed(owned->pod))
        op_pass_record(pass, cc_pod_annotation(owned->pod, CC_KEY_VM_NAME), change);
    return op_pass_annotate_set(pass, needs_node ? CC_KEY_HIBERNATED_ON_NODE : NULL, owned->pod->node_name, err);
}

int op_pass_stash(struct op_pass *pass, const struct cc_strlist *vm_names, struct cc_err *err) {
    struct cc_strlist names = {0};
    cc_delete_names_parse(op_pass_set_annotation(pass, CC_KEY_DELETE_VM_NAMES), &pass->arena, &names);
    for (size_t i = 0; i < vm_names->count; i++)
        if (!cc_text_is_empty(vm_names->items[i]))
            cc_strlist_add(&names, &pass->arena, vm_names->items[i]);
    /* A pod that went away while suspended is in no status: only the record still knows its VM. */
    for (size_t i = 0; i < pass->record.vms.count; i++)
        cc_strlist_add(&names, &pass->arena, pass->record.vms.items[i]);
    const char *text = cc_delete_names_encode(&names, &pass->arena);
    return op_pass_annotate_set(pass, text ? CC_KEY_DELETE_VM_NAMES : NULL, text, err);
}
