#include "cocoonset/controller.h"

#include <stdlib.h>

#include "api/cocoonhibernation.h"
#include "base/alloc.h"
#include "base/assert.h"
#include "base/json.h"
#include "base/text.h"
#include "cocoonset/batching.h"
#include "cocoonset/memory/failover_turns.h"
#include "cocoonset/memory/late_writes.h"
#include "cocoonset/memory/lost_pods.h"
#include "cocoonset/memory/ownership.h"
#include "cocoonset/pass/new_sets.h"
#include "cocoonset/pass/snapshots.h"
#include "cocoonset/reconcile.h"
#include "cocoonset/requests/deletion.h"
#include "meta/vm_spec.h"
#include "plan/predicates.h"
#include "plan/status.h"
#include "pods/failures.h"

/* --- watches ---------------------------------------------------------------------------------------------------- */

static void enqueue(struct op_cocoonset *controller, const char *namespace, const char *name, bool initial) {
    struct cc_arena arena;
    cc_arena_init(&arena);
    cc_work_queue_add(controller->queue, cc_arena_printf(&arena, "%s/%s", namespace, name), initial);
    cc_arena_done(&arena);
}

static void enqueue_later(struct op_cocoonset *controller, const char *namespace, const char *name) {
    char *key cc_cleanup(cc_free_p) = cc_xasprintf("%s/%s", namespace, name);
    cc_work_queue_add_batched(controller->queue, key, OP_BATCH_MS);
}

/* Users edit these annotations, which changes no generation. */
static bool has_same_requests(const struct cc_object_meta *a, const struct cc_object_meta *b) {
    static const char *const keys[] = {CC_KEY_SHARE_SNAPSHOTS, CC_KEY_ADOPT_SNAPSHOTS, CC_KEY_KEEP_AWAKE,
                                       CC_KEY_WAKE_REQUEST, CC_KEY_REBOOT_REQUEST};
    for (size_t i = 0; i < CC_ARRAY_LENGTH(keys); i++)
        if (!cc_text_equal(cc_strmap_text(&a->annotations, keys[i]), cc_strmap_text(&b->annotations, keys[i])))
            return false;
    return true;
}

/* The reconcile that adds the finalizer ends there, and the next one creates the main. */
static bool has_gained_finalizer(const struct cc_object_meta *before, const struct cc_object_meta *after) {
    return !cc_strlist_has(&before->finalizers, CC_FINALIZER_SET) &&
           cc_strlist_has(&after->finalizers, CC_FINALIZER_SET);
}

/* The reconcile that writes Suspended has just probed every snapshot, and one more would only repeat that. */
static void on_status(struct op_cocoonset *controller, const struct cc_cocoonset *before,
                      const struct cc_cocoonset *after) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *key = cc_object_key(&after->base.meta, &arena);
    if (!cc_text_equal(before->status.phase, OP_PHASE_SUSPENDING) ||
        !cc_text_equal(after->status.phase, OP_PHASE_SUSPENDED) || !cc_work_queue_is_processing(controller->queue, key))
        op_enqueue_progress(controller, key);
}

static void forget(struct op_cocoonset *controller, const struct cc_object_meta *set) {
    json_object_del(controller->orphaned_sets, set->uid);
    json_object_del(controller->failover_checks, set->uid);
    op_cocoonset_metrics_forget(&controller->metrics, set);
}

CC_NO_YIELD static void on_set(void *ctx, const struct cc_object *before, const struct cc_object *after, bool initial) {
    struct op_cocoonset *controller = (struct op_cocoonset *)ctx;
    if (before && (!after || !cc_text_equal(before->meta.uid, after->meta.uid)))
        forget(controller, &before->meta);
    if (after && op_is_being_orphaned(&after->meta))
        cc_json_set_new(controller->orphaned_sets, after->meta.uid, json_true());
    if (before && after && !op_set_is_edited(cc_cocoonset_of(before), cc_cocoonset_of(after)) &&
        has_same_requests(&before->meta, &after->meta) && !has_gained_finalizer(&before->meta, &after->meta) &&
        !op_change_is_hand_over(before, after)) {
        if (op_set_update_is_relevant(cc_cocoonset_of(before), cc_cocoonset_of(after)))
            on_status(controller, cc_cocoonset_of(before), cc_cocoonset_of(after));
        return;
    }
    const struct cc_object *object = after ? after : before;
    if (after && op_change_is_hand_over(before, after))
        enqueue_later(controller, after->meta.namespace, after->meta.name);
    else if (object)
        enqueue(controller, object->meta.namespace, object->meta.name, initial);
}

/* A set may be waiting for an administrator to hand a snapshot over. */
CC_NO_YIELD static void on_namespace(void *ctx, const struct cc_object *before, const struct cc_object *after,
                                     bool initial) {
    struct op_cocoonset *controller = ctx;
    struct cc_object_list sets cc_cleanup(cc_object_list_done) = {0};
    if (!before || !after ||
        cc_text_equal(cc_strmap_text(&before->meta.annotations, CC_KEY_ADOPT_NAMESPACES),
                      cc_strmap_text(&after->meta.annotations, CC_KEY_ADOPT_NAMESPACES)))
        return;
    cc_cache_list(controller->options.sets, &sets);
    for (size_t i = 0; i < sets.count; i++)
        if (cc_text_equal(sets.items[i]->meta.namespace, after->meta.name))
            enqueue(controller, after->meta.name, sets.items[i]->meta.name, initial);
}

CC_NO_YIELD static void on_pod(void *ctx, const struct cc_object *before, const struct cc_object *after, bool initial) {
    struct op_cocoonset *controller = (struct op_cocoonset *)ctx;
    if (before && after && !op_pod_update_is_relevant(cc_pod_of(before), cc_pod_of(after)) &&
        cc_pod_is_hibernated_by_eviction(cc_pod_of(before)) == cc_pod_is_hibernated_by_eviction(cc_pod_of(after)))
        return;
    const char *old_set = before ? op_pod_set_name(cc_pod_of(before)) : NULL;
    const char *new_set = after ? op_pod_set_name(cc_pod_of(after)) : NULL;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    if (new_set && !initial && op_pod_change_is_progress(cc_pod_of(before), cc_pod_of(after)))
        op_enqueue_progress(controller, cc_arena_printf(&arena, "%s/%s", after->meta.namespace, new_set));
    else if (new_set && op_change_is_hand_over(before, after))
        enqueue_later(controller, after->meta.namespace, new_set);
    else if (new_set)
        enqueue(controller, after->meta.namespace, new_set, initial);
    /* A pod that changed hands concerns both sides. */
    if (old_set && !cc_text_equal(old_set, new_set))
        enqueue(controller, before->meta.namespace, old_set, initial);
}

/* Once a CocoonHibernation is gone its pod is the set's again: the set wakes it and reclaims its snapshot; one that is
 * going may wait for the set to record that snapshot. One that has settled Active lets a migration begin that waited
 * for it: nothing else would cause that pass. */
CC_NO_YIELD static void on_hibernation(void *ctx, const struct cc_object *before, const struct cc_object *after,
                                       bool initial) {
    struct op_cocoonset *controller = (struct op_cocoonset *)ctx;
    bool settles = before && after && cc_text_equal(cc_cocoonhibernation_of(after)->phase, "Active") &&
                   !cc_text_equal(cc_cocoonhibernation_of(before)->phase, "Active");
    bool leaves = before && (!after || (cc_object_is_deleting(&after->meta) && !cc_object_is_deleting(&before->meta)));
    if (!leaves && !settles)
        return;
    const struct cc_object *pod =
        cc_cache_get(controller->options.pods, before->meta.namespace, cc_cocoonhibernation_of(before)->pod_name);
    const char *set = pod ? op_pod_set_name(cc_pod_of(pod)) : NULL;
    if (set)
        enqueue(controller, before->meta.namespace, set, initial);
    cc_object_unref(pod);
}

CC_NO_YIELD static const char *index_pod_by_set(const struct cc_object *object, struct cc_arena *arena) {
    const char *set = cc_strmap_get(&object->meta.labels, CC_KEY_SET_NAME);
    return set ? cc_arena_printf(arena, "%s/%s", object->meta.namespace, set) : NULL;
}

CC_NO_YIELD static const char *index_by_namespace(const struct cc_object *object, struct cc_arena *arena) {
    return cc_arena_strdup(arena, object->meta.namespace);
}

/* --- the controller --------------------------------------------------------------------------------------------- */

struct op_cocoonset *op_cocoonset_new(struct cc_loop *loop, const struct op_cocoonset_options *options) {
    cc_assert(options->workers >= 1);
    struct op_cocoonset *controller = CC_NEW(struct op_cocoonset);
    controller->orphaned_sets = json_object();
    controller->late_creates = json_object();
    controller->failover_checks = json_object();
    controller->loop = loop;
    controller->options = *options;
    controller->failures = op_failures_new();
    op_cocoonset_metrics_init(&controller->metrics, options->metrics);
    struct cc_work_queue_options queue = {.name = "cocoonset", .metrics = options->metrics};
    controller->queue = cc_work_queue_new(loop, &queue);
    op_slots_init(&controller->copies, controller->queue, OP_COPIES_MAX, OP_COPIES_PER_NAMESPACE_MAX);
    op_slots_init(&controller->failovers, controller->queue, OP_FAILOVERS_MAX, OP_FAILOVERS_PER_NAMESPACE_MAX);
    op_slots_init(&controller->failover_reads, controller->queue, OP_FAILOVER_READS_MAX,
                  OP_FAILOVER_READS_PER_NAMESPACE_MAX);
    cc_work_queue_prune_by(controller->queue, options->sets);
    controller->pods_by_set = cc_cache_add_index(options->pods, index_pod_by_set);
    controller->hibernations_by_namespace = cc_cache_add_index(options->hibernations, index_by_namespace);
    controller->marked_hibernations = cc_cache_add_index(options->hibernations, op_index_marked_by_namespace);
    op_ownership_add_indexes(controller);
    op_new_sets_add_index(controller);
    op_snapshots_watch(controller);
    op_lost_pods_watch(controller);
    op_notes_watch(&controller->notes, options->sets, options->pods);
    op_progress_watch(&controller->progress, options->pods);
    cc_cache_add_handler(options->sets, on_set, controller);
    cc_cache_add_handler(options->pods, on_pod, controller);
    cc_cache_add_handler(options->hibernations, on_hibernation, controller);
    if (options->namespaces)
        cc_cache_add_handler(options->namespaces, on_namespace, controller);
    return controller;
}

void op_cocoonset_free(struct op_cocoonset *controller) {
    if (!controller)
        return;
    cc_work_queue_free(controller->queue);
    op_failures_free(controller->failures);
    json_decref(controller->orphaned_sets);
    json_decref(controller->late_creates);
    json_decref(controller->failover_checks);
    op_slots_done(&controller->copies);
    op_slots_done(&controller->failovers);
    op_slots_done(&controller->failover_reads);
    op_notes_done(&controller->notes);
    op_progress_done(&controller->progress);
    free(controller);
}

CC_YIELDS static int reconcile(void *ctx, const char *key, struct cc_reconcile_result *ret, struct cc_err *err) {
    return op_cocoonset_reconcile((struct op_cocoonset *)ctx, key, ret, err);
}

int op_cocoonset_run(struct op_cocoonset *controller, struct cc_err *err) {
    struct cc_controller_options options = {
        .name = "cocoonset",
        .kind = "CocoonSet",
        .queue = controller->queue,
        .workers = controller->options.workers,
        .reconcile = reconcile,
        .ctx = controller,
        .metrics = controller->options.metrics,
    };
    controller->takeover_ends = cc_mono_add_ms(cc_now_mono(), controller->options.late_write_ms);
    return cc_controller_run(controller->loop, &options, err);
}

bool op_cocoonset_has_refused_pod(void *controller, const struct cc_object *set) {
    const struct op_set_notes *notes = op_notes_find(&((struct op_cocoonset *)controller)->notes, cc_cocoonset_of(set));
    return notes && notes->has_refused_pod;
}

void op_cocoonset_retry_all(struct op_cocoonset *controller) {
    struct cc_object_list sets cc_cleanup(cc_object_list_done) = {0};

    cc_cache_list(controller->options.sets, &sets);
    /* As after a start, these give way to what users are waiting for. */
    for (size_t i = 0; i < sets.count; i++)
        enqueue(controller, sets.items[i]->meta.namespace, sets.items[i]->meta.name, true);
}

void op_cocoonset_retry(void *controller, const struct cc_object *set) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    cc_work_queue_add(((struct op_cocoonset *)controller)->queue, cc_object_key(&set->meta, &arena), false);
}
