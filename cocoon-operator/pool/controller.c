#include "pool/controller.h"

#include "aio/sync.h"
#include "api/node.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "pods/failures.h"
#include "pool/claim.h"
#include "pool/claim_state.h"
#include "pool/give_way.h"
#include "pool/refill.h"

#define POOL_WORKERS 2
#define CLAIM_WORKERS 32
#define CLAIM_BACKOFF_FIRST_MS 50
#define BACKOFF_CAP_MS 30000 /* nothing tells the operator when a quota has space again */

/* --- indexes and queues ------------------------------------------------------------------------------------------- */

static const char *key_in(const struct cc_object *object, const char *name, struct cc_arena *arena) {
    return *name ? cc_arena_printf(arena, "%s/%s", object->meta.namespace, name) : NULL;
}

CC_NO_YIELD static const char *index_by_owner(const struct cc_object *set, struct cc_arena *arena) {
    const struct cc_owner_reference *claim = op_owner_of(set, &cc_cocoonclaim_resource);
    const struct cc_owner_reference *owner = claim ? claim : op_warm_owner(set);
    return owner && !cc_object_is_deleting(&set->meta) ? key_in(set, owner->uid, arena) : NULL;
}

CC_NO_YIELD static const char *index_unbound_by_pool(const struct cc_object *object, struct cc_arena *arena) {
    const struct cc_cocoonclaim *claim = cc_cocoonclaim_of(object);
    return *claim->status.set_name ? NULL : key_in(object, claim->pool_name, arena);
}

CC_NO_YIELD static const char *index_by_snapshot(const struct cc_object *pool, struct cc_arena *arena) {
    return key_in(pool, cc_cocoonpool_of(pool)->from_snapshot, arena);
}

CC_NO_YIELD static const char *index_by_namespace(const struct cc_object *pool, struct cc_arena *arena CC_UNUSED) {
    return pool->meta.namespace;
}

static void enqueue(struct cc_work_queue *queue, const char *namespace, const char *name, bool low_priority) {
    char *key cc_cleanup(cc_free_p) = cc_xasprintf("%s/%s", namespace, name);
    if (*name)
        cc_work_queue_add(queue, key, low_priority);
}

static int compare_ages(const void *left, const void *right) {
    const struct cc_object_meta *a = &(*(const struct cc_object *const *)left)->meta;
    const struct cc_object_meta *b = &(*(const struct cc_object *const *)right)->meta;
    if (a->creation.ns != b->creation.ns)
        return a->creation.ns < b->creation.ns ? -1 : 1;
    return strcmp(a->uid, b->uid);
}

/* Claims join their pool's line in the order of their reconciles. Releases the list. */
static void enqueue_oldest_first(const struct op_pool *controller, struct cc_object_list *claims) {
    if (claims->count > 1)
        qsort(claims->items, claims->count, sizeof(const struct cc_object *), compare_ages);
    for (size_t i = 0; i < claims->count; i++) {
        const struct cc_cocoonclaim *claim = cc_cocoonclaim_of(claims->items[i]);
        enqueue(controller->claim_queue, claim->base.meta.namespace, claim->base.meta.name,
                *claim->status.set_name != '\0');
    }
    cc_object_list_done(claims);
}

static void enqueue_unbound(const struct op_pool *controller, const struct cc_object *pool) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_object_list claims;
    cc_cache_by_index(controller->options.claims, controller->unbound_by_pool, cc_object_key(&pool->meta, &arena),
                      &claims);
    enqueue_oldest_first(controller, &claims);
}

/* --- watches ------------------------------------------------------------------------------------------------------ */

static bool is_edit(const struct cc_object *before, const struct cc_object *after) {
    return !before || !after || !cc_text_equal(before->meta.uid, after->meta.uid) ||
           before->meta.generation != after->meta.generation || before->meta.deletion.ns != after->meta.deletion.ns;
}

static void note_health(struct op_pool *controller, const char *uid, enum op_health_state state, bool has_changed) {
    if (state == OP_HEALTH_READY)
        json_object_del(controller->ready_by, uid);
    else if (has_changed || (state == OP_HEALTH_PROBING && !json_object_get(controller->ready_by, uid)))
        cc_json_set_int(controller->ready_by, uid,
                        cc_mono_add_ms(cc_now_mono(), has_changed ? OP_POOL_RELAPSE_MS : OP_POOL_FIRST_PROBE_MS).ns);
}

static void restock(struct op_pool *controller, const struct cc_object *set, const char *pool_name) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    enum op_health_state state = op_pool_health(controller, set, &arena).state;
    bool has_changed = op_stock_set_ready(&controller->stock, set, state == OP_HEALTH_READY);
    note_health(controller, set->meta.uid, state, has_changed);
    op_pool_touch(controller, set->meta.namespace, pool_name);
    if (!has_changed || state != OP_HEALTH_READY)
        return;
    struct op_pool_notes *notes = op_pool_notes_find(controller, set->meta.namespace, pool_name);
    if (notes)
        notes->failed_rounds = 0;
    op_pool_offer(controller, set->meta.namespace, pool_name);
}

/* A set from a backup has no owner, and its claim may be waiting for it. */
static void enqueue_claim_of(const struct op_pool *controller, const struct cc_object *set) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_owner_reference *claim = op_owner_of(set, &cc_cocoonclaim_resource);
    if (claim || cc_strmap_has(&set->meta.annotations, CC_KEY_CLAIM_TERMS))
        enqueue(controller->claim_queue, set->meta.namespace,
                claim ? claim->name : cc_claim_terms_of(&set->meta, &arena).claim_name, false);
}

static void follow(struct op_pool *controller, const struct cc_object *set) {
    const struct cc_owner_reference *pool = op_warm_owner(set);
    if (pool) {
        restock(controller, set, pool->name);
    } else {
        enqueue_claim_of(controller, set);
        op_give_way_notice(controller, set);
    }
}

static void follow_all_sets(struct op_pool *controller) {
    struct cc_object_list sets cc_cleanup(cc_object_list_done);
    cc_cache_list(controller->options.sets, &sets);
    for (size_t i = 0; i < sets.count; i++) {
        if (op_warm_owner(sets.items[i]))
            follow(controller, sets.items[i]);
        else
            op_give_way_notice(controller, sets.items[i]);
    }
}

CC_NO_YIELD static void on_node(void *ctx, const struct cc_object *before, const struct cc_object *after,
                                bool initial CC_UNUSED) {
    struct op_pool *controller = ctx;
    if (controller->is_running && op_pool_avoids_node(before) != op_pool_avoids_node(after))
        follow_all_sets(controller);
}

static bool stays_in_place(const struct cc_object *before, const struct cc_object *after) {
    const struct cc_owner_reference *pool = op_warm_owner(after);
    return after && pool && cc_text_equal(before->meta.uid, after->meta.uid) &&
           cc_text_equal(op_warm_owner(before)->uid, pool->uid) &&
           cc_strmap_equal(&before->meta.labels, &after->meta.labels);
}

CC_NO_YIELD static void on_set(void *ctx, const struct cc_object *before, const struct cc_object *after,
                               bool initial CC_UNUSED) {
    struct op_pool *controller = ctx;
    if (!controller->is_running)
        return;
    const struct cc_owner_reference *pool = op_warm_owner(before);
    if (pool && !stays_in_place(before, after)) {
        op_stock_set_ready(&controller->stock, before, false);
        op_stock_release(&controller->stock, before);
        json_object_del(controller->ready_by, before->meta.uid);
        op_pool_touch(controller, before->meta.namespace, pool->name);
    }
    if (before)
        enqueue_claim_of(controller, before);
    if (!after)
        return;
    const char *pool_name = cc_strmap_get(&after->meta.labels, CC_KEY_POOL_NAME);
    struct op_pool_notes *notes = pool_name ? op_pool_notes_find(controller, after->meta.namespace, pool_name) : NULL;
    if (notes && json_object_del(notes->unseen, after->meta.name) == 0)
        op_pool_touch(controller, after->meta.namespace, pool_name);
    follow(controller, after);
}

CC_NO_YIELD static void on_pod(void *ctx, const struct cc_object *before, const struct cc_object *after,
                               bool initial CC_UNUSED) {
    struct op_pool *controller = ctx;
    const struct cc_object *pod = op_owner_of(after, &cc_cocoonset_resource) ? after : before;
    const struct cc_owner_reference *owner = op_owner_of(pod, &cc_cocoonset_resource);
    if (!controller->is_running || !owner)
        return;
    const struct cc_object *set cc_cleanup(op_object_unref_p) =
        cc_cache_get(controller->options.sets, pod->meta.namespace, owner->name);
    if (set)
        follow(controller, set);
}

/* The message of a refusal may differ each time, so writing it must not end the backoff. */
static bool is_same_refusal(const struct cc_cocoonclaim *before, const struct cc_cocoonclaim *after) {
    return cc_text_equal(before->status.ready.reason, CC_CLAIM_BLOCKED) &&
           cc_text_equal(after->status.ready.reason, CC_CLAIM_BLOCKED) &&
           cc_text_equal(before->status.set_uid, after->status.set_uid) &&
           !cc_text_equal(before->status.ready.message, after->status.ready.message);
}

CC_NO_YIELD static void on_claim(void *ctx, const struct cc_object *before, const struct cc_object *after,
                                 bool initial) {
    const struct op_pool *controller = ctx;
    if (!controller->is_running)
        return;
    const struct cc_object_meta *meta = &(after ? after : before)->meta;
    if (!after)
        cc_event_recorder_forget(controller->options.events, meta->uid);
    if (is_edit(before, after) || !is_same_refusal(cc_cocoonclaim_of(before), cc_cocoonclaim_of(after)))
        enqueue(controller->claim_queue, meta->namespace, meta->name, initial);
}

CC_NO_YIELD static void on_pool(void *ctx, const struct cc_object *before, const struct cc_object *after,
                                bool initial) {
    struct op_pool *controller = ctx;
    if (!controller->is_running)
        return;
    const struct cc_object *pool = after ? after : before;
    if (!after)
        cc_event_recorder_forget(controller->options.events, pool->meta.uid);
    if (is_edit(before, after)) {
        enqueue(controller->pool_queue, pool->meta.namespace, pool->meta.name, initial);
        enqueue_unbound(controller, pool);
        return;
    }
    const struct cc_cocoonpool_status *was = &cc_cocoonpool_of(before)->status, *is = &cc_cocoonpool_of(after)->status;
    bool has_new_cause =
        was->observed_generation != is->observed_generation || !cc_text_equal(was->ready.reason, is->ready.reason);
    if (has_new_cause || (cc_text_equal(is->ready.reason, CC_CLAIM_BLOCKED) && was->replicas != is->replicas))
        enqueue_unbound(controller, pool);
    /* It may be a late write, or another leader's. */
    if (has_new_cause || was->replicas != is->replicas || was->ready_replicas != is->ready_replicas ||
        was->waiting_claims != is->waiting_claims)
        op_pool_touch(controller, pool->meta.namespace, pool->meta.name);
}

CC_NO_YIELD static void on_snapshot(void *ctx, const struct cc_object *before, const struct cc_object *after,
                                    bool initial) {
    const struct op_pool *controller = ctx;
    if (!controller->is_running)
        return;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_object_list pools cc_cleanup(cc_object_list_done);
    cc_cache_by_index(controller->options.pools, controller->pools_by_snapshot,
                      cc_object_key(&(after ? after : before)->meta, &arena), &pools);
    for (size_t i = 0; i < pools.count; i++) {
        enqueue(controller->pool_queue, pools.items[i]->meta.namespace, pools.items[i]->meta.name, initial);
        enqueue_unbound(controller, pools.items[i]);
    }
}

/* --- life --------------------------------------------------------------------------------------------------------- */

static void declare_metrics(struct op_pool *controller, struct cc_metrics *metrics) {
    static const char *const of_pool[] = {"namespace", "cocoonpool", NULL}, *const of_claim[] = {"start", NULL};
    controller->desired =
        cc_metrics_gauge(metrics, "cocoon_operator_pool_desired_sets", "spec.replicas of a pool.", of_pool);
    controller->ready =
        cc_metrics_gauge(metrics, "cocoon_operator_pool_ready_sets", "Sets that can be claimed now.", of_pool);
    controller->waiting =
        cc_metrics_gauge(metrics, "cocoon_operator_pool_waiting_claims", "Claims that wait for a set.", of_pool);
    controller->claimed =
        cc_metrics_counter(metrics, "cocoon_operator_claim_total",
                           "Claims that got a set: warm from the pool, or cold if it was created for them.", of_claim);
}

struct op_pool *op_pool_new(struct cc_loop *loop, const struct op_pool_options *options) {
    struct op_pool *controller = CC_NEW(struct op_pool);
    controller->loop = loop;
    controller->options = *options;
    if (!options->claim_kube)
        controller->options.claim_kube = options->kube;
    controller->claim_failures = op_failures_new();
    op_stock_init(&controller->stock);
    controller->pool_queue = cc_work_queue_new(
        loop, &(struct cc_work_queue_options){"cocoonpool", OP_POOL_BATCH_MS, BACKOFF_CAP_MS, options->metrics});
    controller->claim_queue = cc_work_queue_new(
        loop, &(struct cc_work_queue_options){"cocoonclaim", CLAIM_BACKOFF_FIRST_MS, BACKOFF_CAP_MS, options->metrics});
    controller->waiter_queue = cc_work_queue_new(
        loop, &(struct cc_work_queue_options){"capacity", OP_POOL_BATCH_MS, BACKOFF_CAP_MS, options->metrics});
    controller->ready_by = json_object();
    if (options->metrics)
        declare_metrics(controller, options->metrics);
    controller->sets_by_owner = cc_cache_add_index(options->sets, index_by_owner);
    controller->unbound_by_pool = cc_cache_add_index(options->claims, index_unbound_by_pool);
    controller->pools_by_snapshot = cc_cache_add_index(options->pools, index_by_snapshot);
    controller->pools_by_namespace = cc_cache_add_index(options->pools, index_by_namespace);
    cc_cache_add_handler(options->sets, on_set, controller);
    cc_cache_add_handler(options->pods, on_pod, controller);
    cc_cache_add_handler(options->pools, on_pool, controller);
    cc_cache_add_handler(options->claims, on_claim, controller);
    cc_cache_add_handler(options->snapshots, on_snapshot, controller);
    if (options->nodes)
        cc_cache_add_handler(options->nodes, on_node, controller);
    return controller;
}

/* Catches up with what the handlers have ignored until now. */
static void take_over(struct op_pool *controller) {
    struct cc_object_list list;
    controller->is_running = true;
    cc_cache_list(controller->options.claims, &list);
    enqueue_oldest_first(controller, &list);
    cc_cache_list(controller->options.pools, &list);
    for (size_t i = 0; i < list.count; i++)
        op_pool_touch(controller, list.items[i]->meta.namespace, list.items[i]->meta.name);
    cc_object_list_done(&list);
    follow_all_sets(controller);
}

CC_YIELDS static int run_workers(void *arg, struct cc_err *err) {
    const struct cc_controller_options *options = arg;
    return cc_controller_run(((struct op_pool *)options->ctx)->loop, options, err);
}

int op_pool_run(struct op_pool *controller, struct cc_err *err) {
    struct cc_metrics *metrics = controller->options.metrics;
    struct cc_controller_options all[] = {
        {"cocoonclaim", "CocoonClaim", controller->claim_queue, CLAIM_WORKERS, op_claim_reconcile, controller, metrics},
        {"cocoonpool", "CocoonPool", controller->pool_queue, POOL_WORKERS, op_pool_reconcile, controller, metrics},
        {"capacity", "CocoonSet", controller->waiter_queue, POOL_WORKERS, op_give_way_reconcile, controller, metrics},
    };
    struct cc_group group;
    take_over(controller);
    cc_group_init(&group, 0);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(all); i++)
        cc_ignore(cc_group_go(&group, all[i].name, run_workers, &all[i], NULL), "the error comes with the wait");
    int rc = cc_group_wait(&group, err);
    controller->is_running = false;
    return rc;
}

void op_pool_retry_all(struct op_pool *controller) {
    struct cc_object_list pools cc_cleanup(cc_object_list_done) = {0}, claims cc_cleanup(cc_object_list_done) = {0};
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    if (!controller->is_running)
        return;
    cc_cache_list(controller->options.pools, &pools);
    cc_cache_list(controller->options.claims, &claims);
    for (size_t i = 0; i < pools.count; i++)
        op_pool_touch(controller, pools.items[i]->meta.namespace, pools.items[i]->meta.name);
    for (size_t i = 0; i < claims.count; i++)
        if (!*cc_cocoonclaim_of(claims.items[i])->status.set_name)
            cc_work_queue_add(controller->claim_queue, cc_object_key(&claims.items[i]->meta, &arena), false);
}

void op_pool_free(struct op_pool *controller) {
    if (!controller)
        return;
    op_claim_notes_free_all(controller);
    while (controller->pool_notes)
        op_pool_notes_free(controller, controller->pool_notes);
    op_give_way_free_all(controller);
    json_decref(controller->ready_by);
    cc_work_queue_free(controller->waiter_queue);
    op_stock_done(&controller->stock);
    op_failures_free(controller->claim_failures);
    cc_work_queue_free(controller->claim_queue);
    cc_work_queue_free(controller->pool_queue);
    free(controller);
}
