#include "cocoonset/pass/snapshots.h"

#include "base/json.h"
#include "base/text.h"
#include "guest/kept_spec.h"
#include "kube/cached_patch.h"
#include "kube/work_queue.h"
#include "meta/disk_pressure.h"
#include "meta/kept_program.h"
#include "meta/keys.h"
#include "pods/live.h"
#include "store/copies.h"
#include "store/repairs.h"

static const char *set_of(const struct cc_cocoonsnapshot *snapshot) {
    const char *source = cc_text_equal(snapshot->source_kind, cc_cocoonset_resource.kind) ? snapshot->source_name : "";
    return cc_text_or(snapshot->status.set_name,
                      cc_text_or(cc_strmap_text(&snapshot->base.meta.labels, CC_KEY_SET_NAME), source));
}

CC_NO_YIELD static const char *index_by_set(const struct cc_object *object, struct cc_arena *arena) {
    const char *set = set_of(cc_cocoonsnapshot_of(object));
    return *set ? cc_arena_printf(arena, "%s/%s", object->meta.namespace, set) : NULL;
}

bool op_snapshot_lacks_space(const struct cc_cocoonsnapshot *snapshot) {
    return snapshot && cc_text_equal(cc_cocoonsnapshot_reason(snapshot), CC_REASON_DISK_FULL);
}

CC_NO_YIELD static void on_snapshot(void *ctx, const struct cc_object *before, const struct cc_object *after,
                                    bool initial) {
    struct op_cocoonset *controller = ctx;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_object *object = after ? after : before;
    struct cc_object_list sets;
    if (initial ||
        (before && after && before->meta.deletion.ns == after->meta.deletion.ns &&
         cc_strmap_equal(&before->meta.labels, &after->meta.labels) &&
         cc_snapshot_has_local_capture(&cc_cocoonsnapshot_of(before)->status) ==
             cc_snapshot_has_local_capture(&cc_cocoonsnapshot_of(after)->status) &&
         op_snapshot_lacks_space(cc_cocoonsnapshot_of(before)) ==
             op_snapshot_lacks_space(cc_cocoonsnapshot_of(after)) &&
         op_snapshot_awaits_repair(cc_cocoonsnapshot_of(before)) ==
             op_snapshot_awaits_repair(cc_cocoonsnapshot_of(after)) &&
         cc_text_equal(cc_cocoonsnapshot_of(before)->status.phase, cc_cocoonsnapshot_of(after)->status.phase)))
        return;
    const char *source = index_by_set(object, &arena);
    if (source)
        cc_work_queue_add(controller->queue, source, false);
    cc_cache_by_index(controller->options.sets, controller->sets_by_snapshot, cc_object_key(&object->meta, &arena),
                      &sets);
    for (size_t i = 0; i < sets.count; i++)
        cc_work_queue_add(controller->queue, cc_object_key(&sets.items[i]->meta, &arena), false);
    cc_object_list_done(&sets);
}

void op_snapshots_watch(struct op_cocoonset *controller) {
    controller->snapshots_by_set = cc_cache_add_index(controller->options.snapshots, index_by_set);
    controller->sets_by_snapshot = cc_cache_add_index(controller->options.sets, op_index_by_awaited_snapshot);
    cc_cache_add_handler(controller->options.snapshots, on_snapshot, controller);
}

void op_snapshots_list(struct op_pass *pass) {
    const struct op_cocoonset *controller = pass->controller;
    cc_object_list_done(&pass->snapshots);
    if (op_pass_registry(pass) && cc_cache_count(controller->options.snapshots) > 0)
        cc_cache_by_index(controller->options.snapshots, controller->snapshots_by_set,
                          cc_object_key(&pass->set->base.meta, &pass->arena), &pass->snapshots);
}

int op_snapshots_list_live(struct op_pass *pass, const char *kind, struct cc_object_list *ret, struct cc_err *err) {
    struct cc_kube_selection selection = {
        .resource = &cc_cocoonsnapshot_resource,
        .namespace = op_pass_namespace(pass),
        .label_selector = cc_arena_printf(&pass->arena, CC_KEY_SET_NAME "=%s%s%s", op_pass_set_name(pass),
                                          *kind ? "," CC_KEY_SNAPSHOT_KIND "=" : "", kind)};
    return op_list_live(pass->controller->options.kube, &selection, ret, err);
}

int op_snapshots_list_checkpoints(struct op_pass *pass, struct cc_err *err) {
    cc_object_list_done(&pass->snapshots);
    int rc = op_snapshots_list_live(pass, CC_KIND_CHECKPOINT, &pass->snapshots, err);
    return rc == 0 ? 0 : cc_err_wrap(err, "list the checkpoints");
}

const struct cc_cocoonsnapshot *op_snapshots_get(const struct op_pass *pass, const char *name) {
    return cc_cocoonsnapshot_of(cc_cache_get(pass->controller->options.snapshots, op_pass_namespace(pass), name));
}

void op_snapshot_unref_p(const struct cc_cocoonsnapshot **snapshot) {
    if (*snapshot)
        cc_object_unref(&(*snapshot)->base);
    *snapshot = NULL;
}

json_t *op_snapshots_describe_guest(struct op_pass *pass, const struct cc_snapshot_member *member) {
    const struct op_set_notes *notes = op_notes_find(&pass->controller->notes, pass->set);
    const struct op_owned_pod *owned = op_pods_find(&pass->pods, member->pod_name);
    const struct op_guests stored = {pass->set->status.guests, pass->set->status.guest_count, 0};
    const struct cc_guest_status *guest = op_guests_find(&stored, member->pod_name);
    json_t *of_last_pod = notes ? json_object_get(notes->programs, member->pod_name) : NULL;
    json_t *annotations = owned && cc_text_equal(owned->pod->base.meta.uid, member->pod_uid)
                              ? cc_kept_program_record(owned->pod)
                          : of_last_pod ? json_copy(of_last_pod)
                                        : json_object();
    if (guest)
        cc_json_set_text_nonempty(annotations, OP_KEY_KEPT_SIZE, guest->size);
    return annotations;
}

int op_snapshots_create(struct op_pass *pass, const struct op_snapshot_plan *plan, struct cc_err *err) {
    bool is_of_set = cc_text_equal(plan->kind, CC_KIND_REPLACED) || cc_text_equal(plan->kind, CC_KIND_DELETED);
    json_t *object cc_cleanup(cc_json_decref_p) = op_snapshot_plan_encode(plan, op_pass_set_name(pass), is_of_set);
    struct cc_kube_ref ref = op_pass_ref(pass, &cc_cocoonsnapshot_resource, plan->name);
    if (!plan->is_of_earlier_set)
        cc_json_set_text(cc_json_path(object, "metadata", "annotations", NULL), CC_KEY_SET_UID,
                         pass->set->base.meta.uid);
    if (cc_text_equal(plan->kind, CC_KIND_DISCARDED))
        json_object_update_new(cc_json_path(object, "metadata", "annotations", NULL),
                               op_snapshots_describe_guest(pass, plan->members));
    int rc = plan->is_dry_run ? cc_kube_create_dry_run(pass->controller->options.kube, &ref, object, err)
                              : cc_kube_create(pass->controller->options.kube, &ref, object, NULL, err);
    return rc == CC_EXISTS ? 0 : rc;
}

int op_snapshots_keep_until(struct op_pass *pass, const struct cc_cocoonsnapshot *snapshot, struct cc_wall until,
                            struct cc_err *err) {
    const struct cc_object_meta *meta = &snapshot->base.meta;
    int64_t ttl_s = until.ns / CC_NS_PER_S - snapshot->status.finished.ns / CC_NS_PER_S;
    if (snapshot->ttl_seconds < 0 || snapshot->ttl_seconds >= ttl_s || snapshot->ttl_seconds == INT32_MAX)
        return 0;
    struct cc_kube_ref ref = {&cc_cocoonsnapshot_resource, meta->namespace, meta->name, NULL};
    json_t *patch cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:s}, s:{s:i}}", "metadata", "resourceVersion", meta->resource_version, "spec",
                  "ttlSecondsAfterFinished", ttl_s < INT32_MAX ? (int)ttl_s : INT32_MAX);
    return cc_kube_patch_cached(pass->controller->options.kube, pass->controller->options.snapshots, &ref, patch, NULL,
                                err);
}

int op_snapshots_delete_at(struct op_pass *pass, const struct cc_object_meta *meta, const char *version,
                           struct cc_err *err) {
    struct cc_kube_ref ref = op_pass_ref(pass, &cc_cocoonsnapshot_resource, meta->name);
    int rc = cc_kube_delete(pass->controller->options.kube, &ref,
                            &(struct cc_kube_delete_options){meta->uid, -1, version}, err);
    return rc == CC_NOT_FOUND ? 0 : rc;
}

int op_snapshots_delete(struct op_pass *pass, const struct cc_cocoonsnapshot *snapshot, struct cc_err *err) {
    int rc = op_snapshots_delete_at(pass, &snapshot->base.meta, snapshot->base.meta.resource_version, err);
    if (rc == CC_CONFLICT)
        op_pass_recheck_after(pass, OP_REQUEUE_WAIT_MS);
    return rc == CC_CONFLICT ? 0 : rc;
}

struct cc_snapshot_member op_snapshots_member_of_tag(struct op_pass *pass, const char *pod_name, const char *digest) {
    const struct op_owned_pod *owned = op_pods_find(&pass->pods, pod_name);
    struct cc_snapshot_member member =
        owned ? op_member_of_pod(owned->pod) : op_member_of_slot(pass->set, pod_name, op_pass_vm_name(pass, pod_name));
    member.source_digest = cc_arena_strdup(&pass->arena, digest);
    return member;
}

bool op_snapshot_has_copy(const struct cc_cocoonsnapshot *snapshot, const char *digest) {
    if (!snapshot || !cc_cocoonsnapshot_is_ready(snapshot) || cc_object_is_deleting(&snapshot->base.meta))
        return false;
    for (size_t i = 0; i < snapshot->status.member_count; i++)
        if (cc_text_equal(snapshot->status.members[i].source_digest, digest))
            return true;
    return false;
}

int op_checkpoint_position(struct op_pass *pass, const struct cc_cocoonsnapshot *checkpoint, struct cc_position *ret,
                           struct cc_err *err) {
    struct op_stored stored cc_cleanup(op_stored_done) = {0};
    int rc = op_stored_read(op_pass_registry(pass), checkpoint->status.members[0].vm_name, checkpoint->status.tag,
                            &stored, err);
    *ret = stored.manifest ? cc_position_of_manifest(&stored.manifest->annotations) : (struct cc_position){0};
    return cc_snapshot_is_unusable(rc, err) ? 0 : rc;
}
