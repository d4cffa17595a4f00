#include "cocoonset/pass.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "api/cocoonhibernation.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "cocoonset/environment.h"
#include "cocoonset/status.h"
#include "kube/patch.h"
#include "meta/idle.h"
#include "meta/reclaim_index.h"
#include "store/collect.h"
#include "pods/failures.h"
#include "pods/live.h"
#include "meta/keys.h"
#include "meta/vm_spec.h"
#include "obs/log.h"
#include "oci/reference.h"

#define WAIT_MESSAGE_BYTES_MAX 1024
#define HISTORY_MEMBERS ((unsigned)OP_STATUS_GUESTS | (unsigned)OP_STATUS_LOSSES)

/* Records that were edited by hand count as empty (contract/02 chapter 5); whoever did it must be able to see that. */
static void report_malformed(struct op_pass *pass, const char *key, const char *wanted) {
    op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_MALFORMED_ANNOTATION, "annotation %s is not %s: it counts as empty",
                  key, wanted);
}

static void check_history(struct op_pass *pass) {
    const char *text = op_pass_set_annotation(pass, CC_KEY_REBUILD_HISTORY);
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;
    if (cc_text_is_empty(text))
        return;
    if (cc_json_parse(text, strlen(text), CC_RECORD_BYTES_MAX, &json, NULL) != 0 || !json_is_object(json))
        report_malformed(pass, CC_KEY_REBUILD_HISTORY, "a JSON object");
}

void op_pass_init(struct op_pass *pass, struct op_cocoonset *controller, const struct cc_cocoonset *take_set) {
    *pass = (struct op_pass){.controller = controller, .set = take_set, .generation = take_set->base.meta.generation};
    pass->was_suspended = cc_cocoonset_is_suspended(take_set);
    cc_arena_init(&pass->arena);
    struct op_tenant tenant = {controller->options.sets, controller->options.pods, take_set->base.meta.namespace};
    if (controller->options.registry)
        op_fence_init(&pass->fence, controller->options.registry, tenant, take_set);
    if (!cc_reclaim_parse(cc_strmap_get(&take_set->base.meta.annotations, CC_KEY_HIBERNATE_RECLAIM), &pass->arena,
                          &pass->record))
        report_malformed(pass, CC_KEY_HIBERNATE_RECLAIM, "a record of VM names");
    cc_reclaim_add_index(&pass->record, &pass->arena);
    check_history(pass);
    pass->stored_memories = op_pass_set_annotation(pass, CC_KEY_SNAPSHOTS);
    op_record_parse(pass->stored_memories, op_pass_set_name(pass), &pass->arena, &pass->memories);
    const struct cc_condition *progressing =
        cc_condition_find(take_set->status.conditions, take_set->status.condition_count, "Progressing");
    if (progressing && progressing->observed_generation == pass->generation &&
        cc_text_equal(progressing->reason, OP_EVENT_RECONCILE_FAILED))
        pass->failure = progressing->message;
}

void op_pass_done(struct op_pass *pass) {
    op_pods_done(&pass->pods);
    if (pass->hibernations_listed)
        cc_object_list_done(&pass->hibernations);
    cc_object_list_done(&pass->snapshots);
    op_record_done(&pass->memories);
    for (size_t i = 0; i < pass->retired_count; i++)
        cc_object_unref(pass->retired[i]);
    free(pass->retired);
    cc_object_unref(&pass->set->base);
    cc_arena_done(&pass->arena);
}

static void retire(struct op_pass *pass, const struct cc_object *object) {
    if (pass->retired_count == pass->retired_capacity) {
        pass->retired_capacity = pass->retired_capacity ? 2 * pass->retired_capacity : 16;
        pass->retired = cc_xrealloc(pass->retired, pass->retired_capacity * sizeof(struct cc_object *));
    }
    pass->retired[pass->retired_count++] = object;
}

const char *op_pass_namespace(const struct op_pass *pass) {
    return pass->set->base.meta.namespace;
}

const char *op_pass_set_name(const struct op_pass *pass) {
    return pass->set->base.meta.name;
}

const char *op_pass_set_annotation(const struct op_pass *pass, const char *key) {
    return cc_strmap_text(&pass->set->base.meta.annotations, key);
}

const struct cc_registry *op_pass_registry(const struct op_pass *pass) {
    return pass->controller->options.registry ? &pass->fence.port : NULL;
}

bool op_pass_phase_is(const struct op_pass *pass, const char *phase) {
    return cc_text_equal(pass->set->status.phase, phase);
}

static void list_pods(struct op_pass *pass, bool with_terminating, struct op_pods *ret) {
    const struct op_cocoonset *controller = pass->controller;
    struct cc_object_list listed;
    const char *key = cc_object_key(&pass->set->base.meta, &pass->arena);
    cc_cache_by_index(controller->options.pods, controller->pods_by_set, key, &listed);
    op_classify(pass->set, listed.items, listed.count, with_terminating, &pass->arena, ret);
    cc_object_list_done(&listed);
}

void op_pass_list_pods(struct op_pass *pass, bool with_terminating) {
    op_pods_done(&pass->pods);
    list_pods(pass, with_terminating, &pass->pods);
}

void op_pass_all_pods(struct op_pass *pass, struct op_pods *ret) {
    list_pods(pass, true, ret);
}

struct cc_snapshot_owner op_pass_owner(struct op_pass *pass) {
    const char *cluster = cc_text_or(pass->controller->options.cluster_id, "");
    const char *adopts = op_pass_set_annotation(pass, CC_KEY_ADOPT_SNAPSHOTS);
    const char *origin = cc_text_or(pass->record.cluster, cluster);
    /* A record from another cluster came with a restored backup. */
    if (pass->record.vms.count > 0 && !cc_text_equal(origin, cluster))
        adopts = *adopts ? cc_arena_printf(&pass->arena, "%s,%s", adopts, origin) : origin;
    return (struct cc_snapshot_owner){.cluster = cluster,
                                      .namespace = op_pass_namespace(pass),
                                      .set = op_pass_set_name(pass),
                                      .role = "",
                                      .shared_with = op_pass_set_annotation(pass, CC_KEY_SHARE_SNAPSHOTS),
                                      .adopts = adopts};
}

const struct cc_object_list *op_pass_hibernations(struct op_pass *pass) {
    const struct op_cocoonset *controller = pass->controller;
    if (!pass->hibernations_listed) {
        cc_cache_by_index(controller->options.hibernations, controller->hibernations_by_namespace,
                          op_pass_namespace(pass), &pass->hibernations);
        pass->hibernations_listed = true;
    }
    return &pass->hibernations;
}

static struct cc_kube_ref set_ref(const struct op_pass *pass, const char *subresource) {
    return (struct cc_kube_ref){.resource = &cc_cocoonset_resource,
                                .namespace = op_pass_namespace(pass),
                                .name = op_pass_set_name(pass),
                                .subresource = subresource};
}

const char *op_pass_vm_name(struct op_pass *pass, const char *pod_name) {
    return cc_reclaim_vm_name(&pass->record, op_pass_namespace(pass), pod_name, &pass->arena);
}

/* The server has an older set than this reconcile knew before it asked: etcd was restored, and every cache may hold a
 * history that no longer exists (decision 89). */
static void relist_caches(const struct op_pass *pass) {
    cc_log_warn("the API server has an older version of the set than the cache, listing again");
    cc_cache_relist(pass->controller->options.sets);
    cc_cache_relist(pass->controller->options.pods);
    cc_cache_relist(pass->controller->options.hibernations);
    if (pass->controller->options.snapshots)
        cc_cache_relist(pass->controller->options.snapshots);
}

int op_pass_replace_set(struct op_pass *pass, const json_t *json, struct cc_err *err) {
    struct cc_object *newer = NULL;
    int rc = cc_cocoonset_resource.decode(json, &newer, err);
    if (rc != 0)
        return cc_err_wrap(err, "cocoonset %s/%s", op_pass_namespace(pass), op_pass_set_name(pass));
    if (cc_text_equal(newer->meta.uid, pass->set->base.meta.uid) && newer->meta.generation < pass->generation)
        relist_caches(pass);
    retire(pass, &pass->set->base);
    pass->set = cc_cocoonset_of(newer);
    /* The next pass must not read a record, a phase or a stash that is older than what this one wrote. */
    cc_cache_observe(pass->controller->options.sets, newer);
    return 0;
}

bool op_pass_is_overtaken(const struct op_pass *pass) {
    return pass->set->base.meta.generation != pass->generation ||
           cc_cocoonset_is_suspended(pass->set) != pass->was_suspended;
}

static int patch_set(struct op_pass *pass, const char *subresource, const json_t *patch, struct cc_err *err) {
    json_t *answer cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_kube_ref ref = set_ref(pass, subresource);
    int rc = cc_kube_patch(pass->controller->options.kube, &ref, CC_PATCH_MERGE, patch, &answer, err);
    if (rc == 0)
        rc = op_pass_replace_set(pass, answer, err);
    if (rc == 0 && op_pass_is_overtaken(pass))
        return cc_err_set(err, CC_CONFLICT, "the spec was edited meanwhile");
    return rc;
}

int op_pass_annotate_set_with(struct op_pass *pass, const struct cc_pair *annotations, size_t count,
                              struct cc_err *err) {
    const struct cc_strmap *present = &pass->set->base.meta.annotations;
    json_t *patch cc_cleanup(cc_json_decref_p) = NULL;
    const char *first = NULL;
    for (const struct cc_pair *wanted = annotations; wanted < annotations + count; wanted++) {
        if (cc_text_equal(cc_strmap_get(present, wanted->key), wanted->value) &&
            cc_strmap_has(present, wanted->key) == (wanted->value != NULL))
            continue;
        if (!patch) {
            patch = cc_patch_annotations(pass->set->base.meta.uid);
            first = wanted->key;
        }
        cc_patch_annotation(patch, wanted->key, wanted->value);
    }
    int rc = patch ? patch_set(pass, NULL, patch, err) : 0;
    return rc == 0 ? 0 : cc_err_wrap(err, "write annotation %s", first);
}

int op_pass_annotate_set(struct op_pass *pass, const char *key, const char *value, struct cc_err *err) {
    return op_pass_annotate_set_with(pass, &(struct cc_pair){key, value}, 1, err);
}

static bool has_generation(const struct op_pass *pass, const struct cc_pod *pod) {
    return cc_generation_of(&pod->base.meta.annotations, CC_KEY_GENERATION) == pass->generation;
}

static const char *generation_text(struct op_pass *pass) {
    return cc_arena_printf(&pass->arena, "%lld", (long long)pass->generation);
}

static json_t *annotation_patch(struct op_pass *pass, const struct cc_pod *pod, const char *key, const char *value) {
    json_t *patch = cc_patch_annotations(pod->base.meta.uid);
    if (!has_generation(pass, pod))
        cc_patch_annotation(patch, CC_KEY_GENERATION, generation_text(pass));
    if (cc_text_equal(key, CC_KEY_HIBERNATE) && cc_strmap_has(&pod->base.meta.annotations, CC_KEY_DEFER_BOOT))
        cc_patch_annotation(patch, CC_KEY_DEFER_BOOT, NULL); /* it belongs to one hibernate request */
    if (cc_text_equal(key, CC_KEY_HIBERNATE) && cc_strmap_has(&pod->base.meta.annotations, CC_KEY_HIBERNATE_IF_IDLE))
        cc_patch_annotation(patch, CC_KEY_HIBERNATE_IF_IDLE, NULL); /* likewise */
    cc_patch_annotation(patch, key, value);
    return patch;
}

int op_pass_annotate_pod(struct op_pass *pass, struct op_owned_pod *owned, const char *key, const char *value,
                         struct cc_err *err) {
    json_t *patch cc_cleanup(cc_json_decref_p) = annotation_patch(pass, owned->pod, key, value);
    return op_pass_patch_pod(pass, owned, patch, cc_arena_printf(&pass->arena, "annotation %s", key), err);
}

int op_pass_stamp_pod(struct op_pass *pass, struct op_owned_pod *owned, struct cc_err *err) {
    if (has_generation(pass, owned->pod))
        return 0;
    return op_pass_annotate_pod(pass, owned, CC_KEY_GENERATION, generation_text(pass), err);
}

/* The next reconcile must not go back to an older version: it would repeat the write, or list a guest that has resumed
 * as hibernated. */
static void replace_pod(struct op_pass *pass, struct op_owned_pod *owned, const struct cc_object *take_newer) {
    retire(pass, &owned->pod->base);
    owned->pod = cc_pod_of(take_newer);
    cc_cache_observe(pass->controller->options.pods, take_newer);
}

int op_pass_patch_pod(struct op_pass *pass, struct op_owned_pod *owned, const json_t *patch, const char *what,
                      struct cc_err *err) {
    const struct cc_object_meta *meta = &owned->pod->base.meta;
    struct cc_kube_ref ref = {.resource = &cc_pod_resource, .namespace = meta->namespace, .name = meta->name};
    json_t *answer cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_object *newer = NULL;
    int rc = cc_kube_patch(pass->controller->options.kube, &ref, CC_PATCH_MERGE, patch, &answer, err);
    if (rc == 0)
        rc = cc_pod_resource.decode(answer, &newer, err);
    if (rc != 0)
        return cc_err_wrap(err, "write %s of pod %s/%s", what, meta->namespace, meta->name);
    replace_pod(pass, owned, newer);
    return 0;
}

CC_YIELDS static int request_hibernate(struct op_pass *pass, struct op_owned_pod *owned, bool only_unchanged,
                                       struct cc_err *err) {
    json_t *patch cc_cleanup(cc_json_decref_p) = annotation_patch(pass, owned->pod, CC_KEY_HIBERNATE, "true");
    if (cc_cocoonset_is_idle_suspended(pass->set))
        cc_patch_annotation(patch, CC_KEY_HIBERNATE_IF_IDLE, "true");
    if (only_unchanged)
        cc_json_set_text(json_object_get(patch, "metadata"), "resourceVersion", owned->pod->base.meta.resource_version);
    struct cc_mutex *lock =
        op_vm_lock_of(pass->controller->options.vm_locks, cc_pod_annotation(owned->pod, CC_KEY_VM_NAME));
    int rc = cc_mutex_lock(lock, err);
    if (rc != 0)
        return rc;
    rc = op_pass_patch_pod(pass, owned, patch, "annotation " CC_KEY_HIBERNATE, err);
    if (rc == 0)
        op_notes_set_witness(&pass->controller->notes, pass->set, owned->pod, false);
    cc_mutex_unlock(lock);
    return rc;
}

int op_pass_hibernate_pod(struct op_pass *pass, struct op_owned_pod *owned, bool want, struct cc_err *err) {
    if (want && cc_pod_hibernates_if_idle(owned->pod) && !cc_cocoonset_is_idle_suspended(pass->set))
        return op_pass_annotate_pod(pass, owned, CC_KEY_HIBERNATE_IF_IDLE, NULL, err);
    if (cc_pod_is_hibernating(owned->pod) == want)
        return 0;
    return want ? request_hibernate(pass, owned, false, err)
                : op_pass_annotate_pod(pass, owned, CC_KEY_HIBERNATE, NULL, err);
}

int op_pass_hibernate_pod_unchanged(struct op_pass *pass, struct op_owned_pod *owned, struct cc_err *err) {
    return request_hibernate(pass, owned, true, err);
}

int op_pass_read_pod(struct op_pass *pass, struct op_owned_pod *owned, bool *ret_present, struct cc_err *err) {
    const struct cc_object_meta *meta = &owned->pod->base.meta;
    struct cc_kube_ref ref = {.resource = &cc_pod_resource, .namespace = meta->namespace, .name = meta->name};
    json_t *answer cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_object *live = NULL;
    int rc = cc_kube_get(pass->controller->options.kube, &ref, &answer, err);
    *ret_present = false;
    if (rc == CC_NOT_FOUND)
        return 0;
    if (rc == 0)
        rc = cc_pod_resource.decode(answer, &live, err);
    if (rc != 0)
        return cc_err_wrap(err, "read pod %s/%s", meta->namespace, meta->name);
    if (!cc_text_equal(live->meta.uid, meta->uid)) {
        cc_object_unref(live);
        return 0;
    }
    replace_pod(pass, owned, live);
    *ret_present = true;
    return 0;
}

/* A guest that the status shows running when its pod is gone is reported as lost. */
CC_YIELDS static int store_hibernated(struct op_pass *pass, const struct cc_pod *pod, struct cc_err *err) {
    const struct cc_cocoonset_status *history = op_pass_history(pass);
    if (!pass->guests.items || !cc_text_equal(cc_pod_annotation(pod, CC_KEY_LIFECYCLE_STATE), CC_STATE_HIBERNATED))
        return 0;
    for (size_t i = 0; i < history->guest_count; i++)
        if (!history->guests[i].hibernated && op_guest_is_in(&history->guests[i], pod))
            return op_pass_write_history(pass, history->losses, history->loss_count, err);
    return 0;
}

CC_YIELDS static int delete_pod(struct op_pass *pass, const struct cc_pod *pod, bool only_unchanged,
                                struct cc_err *err) {
    const struct cc_object_meta *meta = &pod->base.meta;
    struct cc_kube_ref ref = {.resource = &cc_pod_resource, .namespace = meta->namespace, .name = meta->name};
    struct cc_kube_delete_options options = {
        .uid = meta->uid, .grace_s = -1, .resource_version = only_unchanged ? meta->resource_version : NULL};
    struct cc_err failure = {0};
    int rc = store_hibernated(pass, pod, err);
    if (rc != 0)
        return rc;
    rc = cc_kube_delete(pass->controller->options.kube, &ref, &options, &failure);
    bool changed = only_unchanged && rc == CC_CONFLICT && !failure.uid_mismatch;
    if (rc != 0 && (changed || !cc_kube_is_superseded(&failure))) {
        if (err)
            *err = failure;
        cc_ignore(cc_err_wrap(err, "delete pod %s/%s", meta->namespace, meta->name), "the code is kept");
        return rc;
    }
    if (rc == 0 && cc_object_is_deleting(&pass->set->base.meta))
        op_notes_set_witness(&pass->controller->notes, pass->set, pod, true);
    pass->deleted_pod = true;
    cc_log_info("pod deleted", CC_KV("pod", meta->name));
    return 0;
}

int op_pass_delete_pod(struct op_pass *pass, const struct cc_pod *pod, struct cc_err *err) {
    return delete_pod(pass, pod, false, err);
}

int op_pass_delete_pod_unchanged(struct op_pass *pass, const struct cc_pod *pod, struct cc_err *err) {
    return delete_pod(pass, pod, true, err);
}

int op_pass_keep_snapshot(struct op_pass *pass, struct op_owned_pod *owned, struct cc_err *err) {
    struct cc_err failure = {0};
    if (cc_flag_is_set(&owned->pod->base.meta.annotations, CC_KEY_KEEP_SNAPSHOT))
        return 0;
    int rc = op_pass_annotate_pod(pass, owned, CC_KEY_KEEP_SNAPSHOT, "true", &failure);
    if (rc == CC_CANCELED) {
        if (err)
            *err = failure;
        return rc;
    }
    if (rc != 0)
        cc_log_warn("pod not flagged to keep its local snapshot", CC_KV("pod", owned->pod->base.meta.name),
                    CC_KV("error", failure.msg));
    return 0;
}

int op_pass_delete_tag(struct op_pass *pass, const char *vm_name, const char *tag, struct cc_err *err) {
    struct cc_tag_deletion deletion;
    int rc = op_collect_tag(op_pass_registry(pass), vm_name, tag, &deletion, err);
    if (rc == 0 && deletion.storage_kept)
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_STORAGE_NOT_FREED, "%s", deletion.message);
    return rc;
}

int op_pass_drop_own_tag(struct op_pass *pass, const char *vm_name, const char *tag, struct cc_err *err) {
    struct cc_snapshot_owner owner = op_pass_owner(pass);
    enum op_tag_state state = OP_TAG_ABSENT;
    int rc = op_tag_probe(op_pass_registry(pass), &owner, vm_name, tag, &state, err);
    return rc == 0 && state == OP_TAG_OWN ? op_pass_delete_tag(pass, vm_name, tag, err) : rc;
}

int op_pass_drop_tag_of_woken(struct op_pass *pass, const struct cc_pod *pod, bool *ret_gone, struct cc_err *err) {
    const char *vm_name = cc_pod_annotation(pod, CC_KEY_VM_NAME);
    struct cc_mutex *lock = op_vm_lock_of(pass->controller->options.vm_locks, vm_name);
    struct cc_snapshot_owner owner = op_pass_owner(pass);
    enum op_tag_state state = OP_TAG_ABSENT;
    bool awake = false;
    if (cc_strlist_has(&pass->unsaved_tags, vm_name)) {
        *ret_gone = false;
        return 0;
    }
    int rc = cc_mutex_lock(lock, err);
    if (rc != 0)
        return rc;
    rc = op_tag_probe_expected(op_pass_registry(pass), &owner, vm_name, CC_TAG_HIBERNATE, &state, err);
    bool present = state == OP_TAG_OWN;
    if (rc == 0 && present)
        rc = op_confirm_awake(pass->controller->options.kube, pod, &awake, err);
    if (rc == 0 && present && awake)
        rc = op_pass_delete_tag(pass, vm_name, CC_TAG_HIBERNATE, err);
    cc_mutex_unlock(lock);
    if (rc != 0)
        return cc_err_wrap(err, "drop the snapshot of %s", vm_name);
    *ret_gone = !present || awake;
    return 0;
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
    if (!text)
        return 0;
    return op_pass_annotate_set(pass, CC_KEY_DELETE_VM_NAMES, text, err);
}

/* The answer to any write brings the newest version of the set, but the pass goes on by the record that it began with.
 */
static bool is_record_known(struct op_pass *pass, const struct cc_object_meta *live) {
    struct cc_reclaim_record record = {0};
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    cc_ignore(cc_reclaim_parse(cc_strmap_get(&live->annotations, CC_KEY_HIBERNATE_RECLAIM), &arena, &record),
              "a malformed one reads as it does when a pass begins");
    return cc_text_equal(cc_reclaim_encode(&record, &arena), cc_reclaim_encode(&pass->record, &arena));
}

static bool is_newest(struct op_pass *pass, const struct cc_object_meta *live) {
    const struct cc_object_meta *known = &pass->set->base.meta;
    return known->generation == pass->generation && cc_text_equal(live->uid, known->uid) &&
           live->generation == known->generation && cc_text_equal(live->resource_version, known->resource_version) &&
           cc_text_equal(cc_strmap_text(&live->annotations, CC_KEY_SNAPSHOTS), pass->stored_memories) &&
           is_record_known(pass, live);
}

/* Under the lock, since the version that a write of this pass is just making would look like somebody else's. */
CC_YIELDS static int compare_with_server(struct op_pass *pass, bool *ret_is_newest, struct cc_err *err) {
    struct cc_kube_ref ref = set_ref(pass, NULL);
    json_t *answer cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_object *live = NULL;
    int rc = cc_mutex_lock(&pass->record_lock, err);
    if (rc != 0)
        return rc;
    const char *version_before = cc_arena_strdup(&pass->arena, pass->set->base.meta.resource_version);
    rc = cc_kube_get(pass->controller->options.kube, &ref, &answer, err);
    if (rc == 0)
        rc = cc_cocoonset_resource.decode(answer, &live, err);
    *ret_is_newest = rc == 0 && is_newest(pass, &live->meta);
    if (rc == 0 && cc_resource_version_is_newer(version_before, live->meta.resource_version))
        relist_caches(pass);
    if (rc == 0)
        cc_cache_observe(pass->controller->options.sets, live);
    cc_mutex_unlock(&pass->record_lock);
    cc_object_unref(live);
    return rc;
}

int op_pass_confirm_set(struct op_pass *pass, struct cc_err *err) {
    bool is_newest = false;
    struct cc_err failure = {0};
    int rc = compare_with_server(pass, &is_newest, &failure);
    if (rc == CC_NOT_FOUND || (rc == 0 && !is_newest))
        return cc_err_set(err, CC_CONFLICT, "the set was changed meanwhile");
    if (rc != 0 && err)
        *err = failure;
    return rc == 0 ? 0 : cc_err_wrap(err, "read the set past the cache");
}

bool op_pass_record(struct op_pass *pass, const char *vm_name, enum op_vm_change change) {
    if (pass->record.vms.count == 0)
        pass->record.cluster = pass->controller->options.cluster_id;
    return op_reclaim_apply(&pass->record, vm_name, change, &pass->arena);
}

int op_pass_write_record(struct op_pass *pass, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    return op_pass_annotate_set(pass, CC_KEY_HIBERNATE_RECLAIM, cc_reclaim_encode(&pass->record, &arena), err);
}

int op_pass_write_memories(struct op_pass *pass, const char *text, struct cc_err *err) {
    const struct cc_object_meta *meta = &pass->set->base.meta;
    if (cc_text_equal(cc_text_or(text, ""), pass->stored_memories))
        return 0;
    /* The response to an earlier write may have brought a newer version. */
    if (!cc_text_equal(op_pass_set_annotation(pass, CC_KEY_SNAPSHOTS), pass->stored_memories))
        return cc_err_set(err, CC_CONFLICT, "annotation " CC_KEY_SNAPSHOTS " was changed meanwhile");
    json_t *patch cc_cleanup(cc_json_decref_p) = cc_patch_annotations(meta->uid);
    cc_patch_annotation(patch, CC_KEY_SNAPSHOTS, text);
    cc_json_set_text(json_object_get(patch, "metadata"), "resourceVersion", meta->resource_version);
    int rc = patch_set(pass, NULL, patch, err);
    if (rc == CC_CONFLICT)
        pass->refused_version = meta->resource_version;
    pass->stored_memories = op_pass_set_annotation(pass, CC_KEY_SNAPSHOTS);
    return rc == 0 ? 0 : cc_err_wrap(err, "write annotation " CC_KEY_SNAPSHOTS);
}

int op_pass_forget(struct op_pass *pass, const struct cc_strlist *vm_names, struct cc_err *err) {
    bool listed = false;
    for (size_t i = 0; i < vm_names->count && !listed; i++)
        listed = op_reclaim_has(&pass->record, vm_names->items[i]);
    if (!listed)
        return 0;
    int rc = cc_mutex_lock(&pass->record_lock, err);
    if (rc != 0)
        return rc;
    for (size_t i = 0; i < vm_names->count; i++)
        op_pass_record(pass, vm_names->items[i], OP_VM_ON_TAG_GONE);
    rc = op_pass_write_record(pass, err);
    cc_mutex_unlock(&pass->record_lock);
    return rc;
}

/* An API server whose CRD is older than this program drops members that it does not know. Say so once and do not send
 * the same status again and again (F28). */
static void note_dropped_members(struct op_pass *pass, const struct cc_cocoonset_status *sent) {
    struct op_cocoonset *controller = pass->controller;
    unsigned answered = op_status_members(&pass->set->status);
    unsigned dropped = op_status_members(sent) & ~answered;
    unsigned news = dropped & ~controller->dropped_status_members;
    controller->dropped_status_members = (controller->dropped_status_members | dropped) & ~answered;
    if (news != 0)
        cc_log_warn("the API server drops fields of the CocoonSet status: its CustomResourceDefinition "
                    "cocoonsets.cocoonset.cocoonstack.io is older than this operator",
                    CC_KV("members", op_status_member_names(news, &pass->arena)));
}

const struct cc_cocoonset_status *op_pass_history(struct op_pass *pass) {
    const struct op_set_notes *notes = op_notes_find(&pass->controller->notes, pass->set);
    if (!notes || !notes->pruned)
        return &pass->set->status;
    retire(pass, cc_object_ref(&notes->pruned->base));
    return &notes->pruned->status;
}

/* Without this copy every reconcile against an older CRD would find the same loss again, and report it. */
static void remember_pruned_history(struct op_pass *pass, const struct cc_cocoonset_status *sent) {
    unsigned dropped = op_status_members(sent) & ~op_status_members(&pass->set->status) & HISTORY_MEMBERS;
    struct op_notes *all = &pass->controller->notes;
    struct op_set_notes *notes = dropped ? op_notes_put(all, pass->set) : op_notes_find(all, pass->set);
    if (!notes)
        return;
    if (notes->pruned)
        retire(pass, &notes->pruned->base);
    notes->pruned = NULL;
    if (!dropped)
        return;
    struct cc_cocoonset_status history = {.guests = sent->guests,
                                          .guest_count = sent->guest_count,
                                          .losses = sent->losses,
                                          .loss_count = sent->loss_count};
    json_t *json cc_cleanup(cc_json_decref_p) = json_pack("{s:{s:s}, s:o}", "metadata", "name", op_pass_set_name(pass),
                                                          "status", cc_cocoonset_status_encode(&history));
    struct cc_object *copy = NULL;
    if (cc_cocoonset_resource.decode(json, &copy, NULL) == 0)
        notes->pruned = cc_cocoonset_of(copy);
}

static void add_guests(struct op_pass *pass, struct cc_cocoonset_status *status) {
    op_guests_refresh(&pass->guests, pass->set, &pass->pods, &pass->arena);
    status->guests = pass->guests.items;
    status->guest_count = pass->guests.count;
}

/* A write whose response brings a new spec has taken effect all the same. */
CC_YIELDS static int send_status(struct op_pass *pass, const json_t *patch, const struct cc_cocoonset_status *wanted,
                                 struct cc_err *err) {
    const struct cc_cocoonset *before = pass->set;
    int rc = patch_set(pass, "status", patch, err);
    pass->status_write_failed = pass->set == before;
    if (!pass->status_write_failed) {
        /* A field that the patch did not carry may be absent because the previous leader has just removed it. */
        struct cc_cocoonset_status sent = *wanted;
        if (!cc_json_path(patch, "status", "guests", NULL))
            sent.guest_count = 0;
        if (!cc_json_path(patch, "status", "stateLosses", NULL))
            sent.loss_count = 0;
        note_dropped_members(pass, &sent);
        remember_pruned_history(pass, &sent);
    }
    return rc == 0 ? 0 : cc_err_wrap(err, "write status");
}

int op_pass_write_history(struct op_pass *pass, struct cc_loss_status *losses, size_t count, struct cc_err *err) {
    struct cc_cocoonset_status wanted = pass->set->status;
    add_guests(pass, &wanted);
    wanted.losses = losses;
    wanted.loss_count = count;
    json_t *patch cc_cleanup(cc_json_decref_p) = cc_cocoonset_status_patch(&pass->set->status, &wanted);
    if (!patch)
        return 0;
    cc_json_set_new(patch, "metadata", json_pack("{s:s}", "resourceVersion", pass->set->base.meta.resource_version));
    int rc = send_status(pass, patch, &wanted, err);
    return pass->status_write_failed ? rc : 0;
}

static bool has_new_guest(const struct cc_cocoonset_status *stored, const struct cc_cocoonset_status *wanted) {
    const struct op_guests known = {stored->guests, stored->guest_count};
    for (size_t i = 0; i < wanted->guest_count; i++)
        if (known.count == 0 || !op_guests_find(&known, wanted->guests[i].pod_name))
            return true;
    return false;
}

int op_pass_write_status(struct op_pass *pass, const char *phase, struct cc_err *err) {
    const struct cc_cocoonset_status *present = &pass->set->status;
    struct cc_cocoonset_status wanted;
    /* The spec was edited under this pass: what it found out belongs to the old one. The edit brings the next pass. */
    if (op_pass_is_overtaken(pass))
        return 0;
    op_status_compute(pass->set, &pass->pods, phase, cc_now_wall(), &pass->arena, &wanted);
    pass->written_phase = wanted.phase;
    if (pass->failure)
        op_status_explain(&wanted, OP_EVENT_RECONCILE_FAILED, pass->failure, true, &pass->arena);
    else if (pass->refusal)
        op_status_explain(&wanted, OP_REASON_REGISTRY_REQUIRED, pass->refusal, false, &pass->arena);
    else if (pass->wait_reason)
        op_status_explain(&wanted, pass->wait_reason, pass->wait_message, true, &pass->arena);
    if (op_status_equal_but(present, &wanted, pass->controller->dropped_status_members))
        return 0;
    /* The guests cost no write of their own: a VM that comes or goes changes the list of agents or toolboxes too. */
    const struct cc_cocoonset_status *history = op_pass_history(pass);
    wanted.guests = history->guests;
    wanted.guest_count = history->guest_count;
    wanted.losses = history->losses;
    wanted.loss_count = history->loss_count;
    if (pass->guests.items)
        add_guests(pass, &wanted);
    json_t *patch cc_cleanup(cc_json_decref_p) = cc_cocoonset_status_patch(present, &wanted);
    if (!patch)
        return 0;
    /* A status that this cache lacks may list an earlier guest of that pod, whose loss would go unreported. */
    if (has_new_guest(history, &wanted))
        cc_json_set_new(patch, "metadata",
                        json_pack("{s:s}", "resourceVersion", pass->set->base.meta.resource_version));
    const char *before = present->phase;
    const char *undelivered = op_environment_warning(present, &wanted);
    int rc = send_status(pass, patch, &wanted, err);
    if (rc == 0 && undelivered)
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_ENVIRONMENT_NOT_DELIVERED, "%s", undelivered);
    if (rc == 0 && !cc_text_equal(before, wanted.phase))
        cc_log_info("phase changed", CC_KV("from", before), CC_KV("to", wanted.phase));
    return rc;
}

int op_pass_write_fields(struct op_pass *pass, json_t *take_fields, struct cc_err *err) {
    const struct cc_cocoonset *before = pass->set;
    json_t *patch cc_cleanup(cc_json_decref_p) = json_pack("{s:{s:s}, s:o}", "metadata", "resourceVersion",
                                                           before->base.meta.resource_version, "status", take_fields);
    int rc = patch_set(pass, "status", patch, err);
    if (rc == 0 || pass->set != before)
        return 0;
    if (rc == CC_CONFLICT)
        pass->refused_version = before->base.meta.resource_version;
    return cc_err_wrap(err, "write status");
}

static bool is_refused_version_cached(const struct op_pass *pass) {
    const struct cc_object *cached =
        cc_cache_get(pass->controller->options.sets, op_pass_namespace(pass), op_pass_set_name(pass));
    bool is_cached = cached && cc_text_equal(cached->meta.resource_version, pass->refused_version);
    cc_object_unref(cached);
    return is_cached;
}

bool op_pass_refresh_after_conflict(struct op_pass *pass) {
    bool is_newest = false;
    if (!pass->refused_version)
        return false;
    if (is_refused_version_cached(pass))
        cc_ignore(compare_with_server(pass, &is_newest, NULL), "the conflict is then retried with backoff");
    return !is_refused_version_cached(pass);
}

int op_pass_write_field(struct op_pass *pass, const char *field, json_t *take_value, struct cc_err *err) {
    return op_pass_write_fields(pass, json_pack("{s:o}", field, take_value), err);
}

int op_pass_begin_transfer(struct op_pass *pass, struct op_slots *slots, struct op_slot *ret, struct cc_err *err) {
    cc_work_queue_move_to_background(pass->controller->queue, cc_object_key(&pass->set->base.meta, &pass->arena));
    return op_slot_acquire(slots, op_pass_namespace(pass), ret, err);
}

void op_pass_recheck_after(struct op_pass *pass, int64_t delay_ms) {
    cc_work_queue_add_after(pass->controller->queue, cc_object_key(&pass->set->base.meta, &pass->arena), delay_ms);
}

void op_pass_wait_for(struct op_pass *pass, const char *reason, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    char *whole cc_cleanup(cc_free_p) = cc_xvasprintf(format, arguments);
    va_end(arguments);
    char *message cc_cleanup(cc_free_p) = cc_utf8_publishable(whole, WAIT_MESSAGE_BYTES_MAX);
    /* Concurrent creates end in any order, and the status must not change with it. */
    if (pass->wait_reason && (!cc_text_equal(pass->wait_reason, reason) || strcmp(pass->wait_message, message) < 0))
        return;
    pass->wait_reason = reason;
    pass->wait_message = cc_arena_strdup(&pass->arena, message);
}

void op_pass_event(struct op_pass *pass, enum cc_event_type type, const char *reason, const char *format, ...) {
    const struct cc_object_meta *meta = &pass->set->base.meta;
    struct cc_event_object object = {.resource = &cc_cocoonset_resource,
                                     .namespace = meta->namespace,
                                     .name = meta->name,
                                     .uid = meta->uid,
                                     .resource_version = meta->resource_version};
    va_list arguments;
    va_start(arguments, format);
    char *message cc_cleanup(cc_free_p) = cc_xvasprintf(format, arguments);
    va_end(arguments);
    cc_event_record(pass->controller->options.events, &object, type, reason, "%s", message);
}

void op_pass_count(struct op_pass *pass, struct cc_metric *family) {
    cc_metric_add(family, 1, (const char *[]){op_pass_namespace(pass), op_pass_set_name(pass)});
}
