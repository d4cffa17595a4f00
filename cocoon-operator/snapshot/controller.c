#include "snapshot/controller.h"

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "guest/checkpoint.h"
#include "kube/patch.h"
#include "meta/vm_spec.h"
#include "pods/failures.h"
#include "pods/node_support.h"
#include "snapshot/capture.h"
#include "snapshot/deletion.h"
#include "snapshot/lost_vms.h"
#include "snapshot/members.h"
#include "store/copies.h"
#include "store/namespaces.h"
#include "store/repairs.h"
#include "store/slots.h"

#define WORKERS 4
#define IN_USE_RECHECK_MS 2000

struct op_snapshot {
    struct cc_loop *loop;
    struct op_snapshot_options options;
    struct cc_work_queue *queue;
    struct op_slots read_backs;
    struct op_failures *failures;
    json_t *quiet_times;        /* by key, as in op_snapshot_reconcile, in nanoseconds */
    json_t *absences;           /* likewise, its absent_since */
    struct cc_metric *finished; /* kind, result */
    size_t by_awaited_pod, checkpoints_by_vm, sets_by_snapshot;
};

/* --- watches ------------------------------------------------------------------------------------------------------ */

CC_NO_YIELD static const char *index_checkpoints_by_vm(const struct cc_object *object, struct cc_arena *arena) {
    const struct cc_cocoonsnapshot *snapshot = cc_cocoonsnapshot_of(object);
    if (!op_snapshot_is_kind(snapshot, CC_KIND_CHECKPOINT))
        return NULL;
    return cc_arena_printf(arena, "%s/%s/%s", object->meta.namespace, snapshot->planned[0].pod_uid,
                           snapshot->planned[0].vm_id);
}

CC_NO_YIELD static const char *index_by_awaited_pod(const struct cc_object *object, struct cc_arena *arena) {
    const struct cc_cocoonsnapshot *snapshot = cc_cocoonsnapshot_of(object);
    const char *name = snapshot->source_name;
    if (cc_cocoonsnapshot_is_finished(snapshot))
        return NULL;
    for (size_t i = snapshot->status.member_count; i-- > 0;)
        if (!cc_text_equal(snapshot->status.members[i].state, CC_SNAPSHOT_READY))
            name = snapshot->status.members[i].pod_name;
    return cc_arena_printf(arena, "%s/%s", object->meta.namespace, name);
}

static void enqueue(struct op_snapshot *controller, const struct cc_object *snapshot, bool initial) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    cc_work_queue_add(controller->queue, cc_object_key(&snapshot->meta, &arena), initial);
}

/* A status that this replica has written needs no reconcile. One of the previous leader may end a wait. */
CC_NO_YIELD static void on_snapshot(void *ctx, const struct cc_object *before, const struct cc_object *after,
                                    bool initial) {
    struct op_snapshot *controller = ctx;
    if (!after)
        cc_event_recorder_forget(controller->options.events, before->meta.uid);
    if (!before || !after || !cc_text_equal(before->meta.uid, after->meta.uid) ||
        before->meta.generation != after->meta.generation || before->meta.deletion.ns != after->meta.deletion.ns ||
        after->meta.finalizers.count < before->meta.finalizers.count ||
        cc_cocoonsnapshot_is_finished(cc_cocoonsnapshot_of(before)) !=
            cc_cocoonsnapshot_is_finished(cc_cocoonsnapshot_of(after)))
        enqueue(controller, after ? after : before, initial);
}

static bool is_same_for_capture(const struct cc_pod *a, const struct cc_pod *b) {
    return cc_text_equal(a->base.meta.uid, b->base.meta.uid) && cc_pod_is_woken_at(a, 0) == cc_pod_is_woken_at(b, 0) &&
           cc_text_equal(cc_pod_annotation(a, CC_KEY_VM_ID), cc_pod_annotation(b, CC_KEY_VM_ID)) &&
           cc_text_equal(cc_pod_annotation(a, CC_KEY_CAPTURE_RESULT), cc_pod_annotation(b, CC_KEY_CAPTURE_RESULT));
}

CC_NO_YIELD static void on_pod(void *ctx, const struct cc_object *before, const struct cc_object *after, bool initial) {
    struct op_snapshot *controller = ctx;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_object_list waiting;
    if (initial || cc_cache_count(controller->options.snapshots) == 0 ||
        (before && after && is_same_for_capture(cc_pod_of(before), cc_pod_of(after))))
        return;
    cc_cache_by_index(controller->options.snapshots, controller->by_awaited_pod,
                      cc_object_key(&(after ? after : before)->meta, &arena), &waiting);
    for (size_t i = 0; i < waiting.count; i++)
        enqueue(controller, waiting.items[i], false);
    cc_object_list_done(&waiting);
}

/* The set needs its snapshot in the registry. A new one that is still Pending has yet to find that out. */
static bool awaits_upload(const struct cc_cocoonset *set) {
    const struct cc_restore_status *origin = &set->origin_status;
    if (cc_object_is_deleting(&set->base.meta) || cc_text_is_empty(op_awaited_snapshot(set)))
        return false;
    return cc_text_equal(origin->phase, CC_RESTORE_REPLACING) ? cc_text_equal(origin->reason, OP_REASON_UPLOADING)
                                                              : !cc_text_equal(origin->phase, CC_RESTORE_PENDING);
}

CC_NO_YIELD static void on_set(void *ctx, const struct cc_object *before, const struct cc_object *after, bool initial) {
    struct op_snapshot *controller = ctx;
    if (initial || !after || !awaits_upload(cc_cocoonset_of(after)) ||
        (before && awaits_upload(cc_cocoonset_of(before))))
        return;
    const struct cc_object *snapshot =
        cc_cache_get(controller->options.snapshots, after->meta.namespace, op_awaited_snapshot(cc_cocoonset_of(after)));
    if (snapshot && cc_snapshot_has_local_capture(&cc_cocoonsnapshot_of(snapshot)->status))
        enqueue(controller, snapshot, false);
    cc_object_unref(snapshot);
}

/* --- reconcile ---------------------------------------------------------------------------------------------------- */

static bool is_awaited_in_registry(const struct op_snapshot *controller, const char *key) {
    struct cc_object_list sets cc_cleanup(cc_object_list_done) = {0};
    cc_cache_by_index(controller->options.sets, controller->sets_by_snapshot, key, &sets);
    for (size_t i = 0; i < sets.count; i++)
        if (awaits_upload(cc_cocoonset_of(sets.items[i])))
            return true;
    return false;
}

/* A set is copying its tags, or starting from its local capture. */
static bool is_in_use(const struct op_snapshot *controller, const char *key) {
    struct cc_object_list sets;
    bool is_found = false;
    cc_cache_by_index(controller->options.sets, controller->sets_by_snapshot, key, &sets);
    for (size_t i = 0; i < sets.count; i++) {
        const struct cc_cocoonset *set = cc_cocoonset_of(sets.items[i]);
        is_found |=
            !cc_object_is_deleting(&set->base.meta) && (cc_text_equal(set->origin_status.phase, CC_RESTORE_REPLACING) ||
                                                        cc_text_equal(set->restore_status.phase, CC_RESTORE_REPLACING));
    }
    cc_object_list_done(&sets);
    return is_found;
}

/* A create that arrives late, or comes from a cache that lags, can take a number that has become free again. That
 * checkpoint would have the newest memory and count as an older one. The watch has shown its predecessors by now. */
static bool is_out_of_order(const struct op_snapshot *controller, struct op_snapshot_reconcile *reconcile) {
    const struct cc_cocoonsnapshot *snapshot = reconcile->first;
    const char *vm = index_checkpoints_by_vm(&snapshot->base, &reconcile->arena);
    struct cc_object_list others cc_cleanup(cc_object_list_done) = {0};
    if (!vm || !cc_text_is_empty(snapshot->status.phase))
        return false;
    const char *pod_name = snapshot->planned[0].pod_name;
    cc_cache_by_index(controller->options.snapshots, controller->checkpoints_by_vm, vm, &others);
    for (size_t i = 0; i < others.count; i++)
        if (op_checkpoint_number(cc_cocoonsnapshot_of(others.items[i]), pod_name) >
            op_checkpoint_number(snapshot, pod_name))
            return true;
    return false;
}

static void announce(const struct op_snapshot *controller, struct op_snapshot_reconcile *reconcile) {
    const struct cc_cocoonsnapshot *snapshot = reconcile->snapshot;
    bool is_checkpoint =
        cc_text_equal(cc_strmap_text(&snapshot->base.meta.labels, CC_KEY_SNAPSHOT_KIND), CC_KIND_CHECKPOINT);
    bool is_ready = cc_cocoonsnapshot_is_ready(snapshot);
    cc_metric_add(controller->finished, 1,
                  (const char *[]){is_checkpoint ? "checkpoint" : "snapshot", is_ready ? "ready" : "failed"});
    /* Event SnapshotFailed (Warning, CocoonSnapshot): It became `Failed`, which is final. Not for checkpoints. */
    /* A checkpoint that a hibernate has overtaken is routine. */
    if (!is_ready && !is_checkpoint)
        op_snapshot_event(reconcile, CC_EVENT_WARNING, "SnapshotFailed", cc_cocoonsnapshot_message(snapshot));
}

CC_YIELDS static int take(const struct op_snapshot *controller, struct op_snapshot_reconcile *reconcile,
                          struct cc_err *err) {
    int rc = op_namespace_confirm(controller->options.kube, controller->options.namespaces,
                                  op_snapshot_namespace(reconcile), reconcile->status.member_count == 0, err);
    if (rc != 0)
        return rc;
    /* Reason RegistryRequired (CocoonSnapshot, Pending): There is no registry. */
    if (!controller->options.registry)
        op_snapshot_conclude(reconcile, CC_SNAPSHOT_PENDING, "RegistryRequired",
                             "a snapshot needs a registry, and OCI_REGISTRY is \"none\"");
    else if (reconcile->status.member_count == 0)
        rc = op_members_resolve(reconcile, err);
    if (rc == 0 && controller->options.registry && reconcile->status.member_count > 0)
        rc = op_capture_members(reconcile, err);
    if (rc == 0)
        rc = op_snapshot_write(reconcile, err);
    if (rc == 0 && cc_cocoonsnapshot_is_finished(reconcile->snapshot)) {
        announce(controller, reconcile);
        return 0;
    }
    if (rc == 0 && controller->options.registry && reconcile->requeue_after_ms == 0)
        reconcile->requeue_after_ms = OP_SNAPSHOT_POLL_MS;
    return rc != 0 || cc_object_is_deleting(&reconcile->first->base.meta) ? rc : op_snapshot_expire(reconcile, err);
}

CC_YIELDS static int run_steps(const struct op_snapshot *controller, struct op_snapshot_reconcile *reconcile,
                               const char *key, struct cc_err *err) {
    const struct cc_object_meta *meta = &reconcile->first->base.meta;
    bool is_local =
        cc_snapshot_has_local_capture(&reconcile->status) && !cc_cocoonsnapshot_is_finished(reconcile->first);
    reconcile->is_awaited_in_registry = is_local && is_awaited_in_registry(controller, key);
    if (cc_object_is_deleting(meta) && is_in_use(controller, key)) {
        reconcile->requeue_after_ms = IN_USE_RECHECK_MS;
        return is_local ? take(controller, reconcile, err) : 0;
    }
    if (cc_object_is_deleting(meta))
        return op_snapshot_delete(reconcile, err);
    if (op_snapshot_is_stray_checkpoint(reconcile) || is_out_of_order(controller, reconcile))
        return op_snapshot_discard(reconcile, err);
    int rc = op_snapshot_patch(reconcile, cc_patch_add_finalizer(meta, CC_FINALIZER_SNAPSHOT), err);
    if (rc != 0)
        return rc;
    return cc_cocoonsnapshot_is_finished(reconcile->first) ? op_snapshot_expire(reconcile, err)
                                                           : take(controller, reconcile, err);
}

/* is_due: by op_failures_note. The status shows the wait for a repair at once, since a user's call waits too. */
CC_YIELDS static void report_failure(struct op_snapshot_reconcile *reconcile, const struct cc_err *failure,
                                     bool is_due) {
    if (is_due)
        op_snapshot_event(reconcile, CC_EVENT_WARNING, OP_EVENT_RECONCILE_FAILED, failure->msg);
    if ((!is_due && !reconcile->awaits_repair) || cc_cocoonsnapshot_is_finished(reconcile->snapshot) ||
        cc_text_equal(reconcile->status.phase, CC_SNAPSHOT_FAILED) ||
        cc_text_equal(reconcile->status.phase, CC_SNAPSHOT_READY))
        return;
    op_snapshot_conclude(reconcile, CC_SNAPSHOT_PENDING,
                         reconcile->awaits_repair ? OP_REASON_REPAIRING : OP_EVENT_RECONCILE_FAILED, "%s",
                         failure->msg);
    cc_ignore(op_snapshot_write(reconcile, &(struct cc_err){0}), "the reconcile has failed already, and is retried");
}

CC_YIELDS static int reconcile_key(void *ctx, const char *key, struct cc_reconcile_result *ret, struct cc_err *err) {
    struct op_snapshot *controller = ctx;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct op_snapshot_reconcile reconcile;
    const char *namespace, *name;
    cc_object_key_split(key, &arena, &namespace, &name);
    const struct cc_object *snapshot = cc_cache_get(controller->options.snapshots, namespace, name);
    if (!snapshot) {
        json_object_del(controller->quiet_times, key);
        json_object_del(controller->absences, key);
        op_failures_clear(controller->failures, key);
        return 0;
    }
    op_snapshot_begin(&reconcile, &controller->options, cc_cocoonsnapshot_of(snapshot));
    reconcile.queue = controller->queue;
    reconcile.read_backs = &controller->read_backs;
    reconcile.quiet_at.ns = cc_json_int(controller->quiet_times, key, 0);
    /* The previous leader's clock is not this one's, so its wait begins again. */
    if (reconcile.quiet_at.ns == 0 && cc_wall_is_set(reconcile.status.withdrawn))
        reconcile.quiet_at = cc_mono_add_ms(cc_now_mono(), op_open_write_ms(&reconcile));
    reconcile.absent_since.ns = cc_json_int(controller->absences, key, 0);
    int rc = run_steps(controller, &reconcile, key, err);
    if (reconcile.absent_since.ns != 0)
        cc_json_set_int(controller->absences, key, reconcile.absent_since.ns);
    else
        json_object_del(controller->absences, key);
    if (reconcile.quiet_at.ns != 0)
        cc_json_set_int(controller->quiet_times, key, reconcile.quiet_at.ns);
    /* The object has changed or gone, and the cache is about to show that. */
    ret->requeue = rc == CC_CONFLICT || rc == CC_NOT_FOUND;
    ret->requeue_after_ms = rc == 0 ? reconcile.requeue_after_ms : 0;
    if (rc == 0)
        op_failures_clear(controller->failures, key);
    else if (!ret->requeue)
        report_failure(&reconcile, err, op_failures_note(controller->failures, key, err));
    if (rc == CC_UNSUPPORTED)
        cc_work_queue_add_after(controller->queue, key, OP_UNSUPPORTED_RECHECK_MS);
    op_snapshot_end(&reconcile);
    return ret->requeue ? 0 : rc;
}

/* --- life --------------------------------------------------------------------------------------------------------- */

struct op_snapshot *op_snapshot_new(struct cc_loop *loop, const struct op_snapshot_options *options) {
    static const char *const labels[] = {"kind", "result", NULL};
    struct op_snapshot *controller = CC_NEW(struct op_snapshot);
    controller->loop = loop;
    controller->options = *options;
    controller->failures = op_failures_new();
    controller->quiet_times = json_object();
    controller->absences = json_object();
    controller->queue =
        cc_work_queue_new(loop, &(struct cc_work_queue_options){.name = "cocoonsnapshot", .metrics = options->metrics});
    cc_work_queue_prune_by(controller->queue, options->snapshots);
    op_slots_init(&controller->read_backs, controller->queue, WORKERS, WORKERS / 2);
    if (options->metrics)
        controller->finished = cc_metrics_counter(
            options->metrics, "cocoon_operator_snapshot_total",
            "Finished CocoonSnapshots, by kind (checkpoint, snapshot) and result (ready, failed).", labels);
    controller->by_awaited_pod = cc_cache_add_index(options->snapshots, index_by_awaited_pod);
    controller->checkpoints_by_vm = cc_cache_add_index(options->snapshots, index_checkpoints_by_vm);
    controller->sets_by_snapshot = cc_cache_add_index(options->sets, op_index_by_awaited_snapshot);
    cc_cache_add_handler(options->snapshots, on_snapshot, controller);
    cc_cache_add_handler(options->pods, on_pod, controller);
    cc_cache_add_handler(options->sets, on_set, controller);
    return controller;
}

int op_snapshot_run(struct op_snapshot *controller, struct cc_err *err) {
    struct cc_controller_options options = {.name = "cocoonsnapshot",
                                            .kind = "CocoonSnapshot",
                                            .queue = controller->queue,
                                            .workers = WORKERS,
                                            .reconcile = reconcile_key,
                                            .ctx = controller,
                                            .metrics = controller->options.metrics};
    struct cc_fiber *lost_vms =
        controller->options.registry && controller->options.virtual_nodes
            ? cc_fiber_start(controller->loop, "lost vms", op_lost_vms_loop, &controller->options)
            : NULL;
    int rc = cc_controller_run(controller->loop, &options, err);
    cc_fiber_join_p(&lost_vms);
    return rc;
}

void op_snapshot_free(struct op_snapshot *controller) {
    if (!controller)
        return;
    cc_work_queue_free(controller->queue);
    op_slots_done(&controller->read_backs);
    op_failures_free(controller->failures);
    json_decref(controller->quiet_times);
    json_decref(controller->absences);
    free(controller);
}
