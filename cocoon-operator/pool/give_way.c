#include "pool/give_way.h"

#include "base/alloc.h"
#include "base/text.h"
#include "meta/vm_spec.h"
#include "obs/log.h"
#include "plan/waiting.h"
#include "pods/failures.h"
#include "pool/room.h"

#define POLL_MS 2000
#define DELETION_MS 120000 /* a set on a host that is down never goes */

struct op_waiter {
    UT_hash_handle hh;
    char *key;
    const struct cc_object *deleted; /* a reference to the last running set of this attempt; NULL = no attempt */
    int deleted_count;
    struct cc_mono deletion_ends, next_step;
    int64_t pause_ms;
};

enum shortage { SHORT_OF_NOTHING, SHORT_OF_QUOTA, SHORT_OF_HOSTS };

static const char *reason_of(const struct cc_object *object) {
    const struct cc_cocoonset *set = cc_cocoonset_of(object);
    const struct cc_condition *reconciling =
        cc_condition_find(set->status.conditions, set->status.condition_count, OP_CONDITION_RECONCILING);
    return reconciling ? reconciling->reason : "";
}

static bool has_waiting_claims(const struct op_pool *controller, const struct cc_object *pool) {
    return pool && op_stock_count_waiting(&controller->stock, cc_cocoonpool_of(pool)) > 0;
}

/* An unclaimed set counts while a claim waits for its pool. */
static bool may_wait(const struct op_pool *controller, const struct cc_object *set) {
    if (cc_object_is_deleting(&set->meta) || cc_cocoonset_is_suspended(cc_cocoonset_of(set)))
        return false;
    if (op_wait_kind_of(reason_of(set)) != OP_WAIT_UNSCHEDULABLE &&
        !cc_text_equal(reason_of(set), OP_EVENT_RECONCILE_FAILED))
        return false;
    const struct cc_owner_reference *owner = op_warm_owner(set);
    const struct cc_object *pool cc_cleanup(op_object_unref_p) =
        owner ? cc_cache_get(controller->options.pools, set->meta.namespace, owner->name) : NULL;
    return !owner || has_waiting_claims(controller, pool);
}

static enum shortage shortage_of(const struct op_pool *controller, const struct cc_object *set) {
    const struct op_refused_pods *refused = &controller->options.refused_pods;
    if (op_wait_kind_of(reason_of(set)) == OP_WAIT_UNSCHEDULABLE)
        return SHORT_OF_HOSTS;
    return refused->ctx && refused->has(refused->ctx, set) ? SHORT_OF_QUOTA : SHORT_OF_NOTHING;
}

void op_give_way_notice(struct op_pool *controller, const struct cc_object *set) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    /* The scheduler and quotas need a moment to notice a pod that has just gone. */
    if (may_wait(controller, set))
        cc_work_queue_add_after(controller->waiter_queue, cc_object_key(&set->meta, &arena), POLL_MS);
}

const char *op_gives_way_to(const struct op_pool *controller, const char *namespace) {
    for (const struct op_waiter *waiter = controller->waiters; waiter; waiter = waiter->hh.next)
        if (waiter->deleted && cc_text_equal(waiter->deleted->meta.namespace, namespace))
            return waiter->key;
    return NULL;
}

/* --- the sets that are in the way --------------------------------------------------------------------------------- */

struct rivals {
    struct cc_strlist small_hosts; /* on these, no deletion makes enough room */
    struct cc_strlist unplaced;    /* they would race for what is freed */
    const char *running;           /* one that holds quota and a place on a host; NULL = none */
};

static bool shares_hosts(const struct cc_cocoonset *set, const struct cc_cocoonset *warm, const char *node) {
    return cc_text_equal(cc_text_or(set->node_pool, CC_DEFAULT_POOL), cc_text_or(warm->node_pool, CC_DEFAULT_POOL)) &&
           (cc_text_is_empty(set->node_name) || !*node || cc_text_equal(set->node_name, node));
}

static void add_rivals(const struct op_pool *controller, const struct cc_object *set, const struct cc_object *pool,
                       struct cc_arena *arena, struct rivals *rivals) {
    struct cc_object_list sets cc_cleanup(cc_object_list_done);
    bool needs_host = shortage_of(controller, set) == SHORT_OF_HOSTS;
    op_pool_sets_of(controller, pool, &sets);
    for (size_t i = 0; i < sets.count; i++) {
        const struct cc_object *warm = sets.items[i];
        const struct cc_object *pod cc_cleanup(op_object_unref_p) = op_pool_main_pod(controller, warm);
        const char *node = pod ? cc_pod_of(pod)->node_name : "";
        if (op_stock_is_reserved(&controller->stock, warm) || cc_strlist_has(&rivals->small_hosts, node) ||
            (needs_host && !shares_hosts(cc_cocoonset_of(set), cc_cocoonset_of(warm), node)))
            continue;
        if (needs_host ? !*node : !pod)
            cc_strlist_add(&rivals->unplaced, arena, cc_arena_strdup(arena, warm->meta.name));
        else if (!rivals->running || !cc_pod_is_ready(cc_pod_of(pod)))
            rivals->running = cc_arena_strdup(arena, warm->meta.name);
    }
}

static struct rivals find_rivals(const struct op_pool *controller, const struct cc_object *set,
                                 struct cc_strlist small_hosts, struct cc_arena *arena) {
    struct cc_object_list pools cc_cleanup(cc_object_list_done);
    struct rivals rivals = {.small_hosts = small_hosts};
    cc_cache_by_index(controller->options.pools, controller->pools_by_namespace, set->meta.namespace, &pools);
    for (size_t i = 0; i < pools.count; i++)
        if (!op_warm_owner(set) || !has_waiting_claims(controller, pools.items[i]))
            add_rivals(controller, set, pools.items[i], arena, &rivals);
    return rivals;
}

/* --- an attempt --------------------------------------------------------------------------------------------------- */

static void end_attempt(struct op_pool *controller, struct op_waiter *waiter) {
    struct cc_object_list pools cc_cleanup(cc_object_list_done) = {0};
    if (!waiter->deleted)
        return;
    cc_cache_by_index(controller->options.pools, controller->pools_by_namespace, waiter->deleted->meta.namespace,
                      &pools);
    for (size_t i = 0; i < pools.count; i++)
        op_pool_touch(controller, pools.items[i]->meta.namespace, pools.items[i]->meta.name);
    op_object_unref_p(&waiter->deleted);
    waiter->deleted_count = 0;
    waiter->next_step = cc_mono_add_ms(cc_now_mono(), waiter->pause_ms);
    waiter->pause_ms =
        2 * waiter->pause_ms < OP_GIVE_WAY_PAUSE_CAP_MS ? 2 * waiter->pause_ms : OP_GIVE_WAY_PAUSE_CAP_MS;
}

static void follow_deletion(const struct op_pool *controller, struct op_waiter *waiter, const struct cc_object *set) {
    const struct op_refused_pods *refused = &controller->options.refused_pods;
    const struct cc_object *left cc_cleanup(op_object_unref_p) =
        cc_cache_get(controller->options.sets, set->meta.namespace, waiter->deleted->meta.name);
    if (left && cc_mono_is_before(cc_now_mono(), waiter->deletion_ends))
        waiter->next_step = cc_mono_add_ms(cc_now_mono(), OP_GIVE_WAY_SETTLE_MS);
    if (shortage_of(controller, set) == SHORT_OF_QUOTA)
        refused->retry(refused->ctx, set);
}

/* The room is only worked out when there is something to delete, and after a no only every OP_GIVE_WAY_SETTLE_MS. */
CC_YIELDS static struct rivals find_useful_rivals(const struct op_pool *controller, struct op_waiter *waiter,
                                                  const struct cc_object *set, struct cc_arena *arena) {
    struct cc_strlist small_hosts = {0};
    if (!find_rivals(controller, set, small_hosts, arena).running)
        return (struct rivals){0};
    waiter->next_step = cc_mono_add_ms(cc_now_mono(), OP_GIVE_WAY_SETTLE_MS);
    if (shortage_of(controller, set) == SHORT_OF_HOSTS)
        small_hosts = op_hosts_without_room(controller, set, arena);
    else if (!op_quotas_have_room(controller, set))
        return (struct rivals){0};
    return find_rivals(controller, set, small_hosts, arena);
}

static void announce(const struct op_pool *controller, const struct cc_object *deleted, const struct cc_object *set,
                     struct cc_arena *arena) {
    const struct cc_object *pool cc_cleanup(op_object_unref_p) =
        cc_cache_get(controller->options.pools, set->meta.namespace, op_warm_owner(deleted)->name);
    if (pool)
        op_pool_event(controller, &cc_cocoonpool_resource, pool, CC_EVENT_NORMAL, OP_EVENT_GAVE_WAY,
                      cc_arena_printf(arena, "unclaimed set %s was deleted, because CocoonSet %s waits for %s",
                                      deleted->meta.name, set->meta.name,
                                      shortage_of(controller, set) == SHORT_OF_HOSTS ? "a host" : "quota"));
}

CC_YIELDS static int step(struct op_pool *controller, struct op_waiter *waiter, const struct cc_object *set,
                          struct cc_arena *arena, struct cc_err *err) {
    struct rivals rivals = {0};
    if (shortage_of(controller, set) != SHORT_OF_NOTHING && waiter->deleted_count < OP_GIVE_WAY_SETS_MAX)
        rivals = find_useful_rivals(controller, waiter, set, arena);
    if (!rivals.running) {
        end_attempt(controller, waiter);
        return 0;
    }
    cc_object_unref(waiter->deleted);
    waiter->deleted = cc_cache_get(controller->options.sets, set->meta.namespace, rivals.running);
    waiter->deletion_ends = waiter->next_step = cc_now_mono();
    int rc = 0;
    for (size_t i = 0; i < rivals.unplaced.count && rc == 0; i++) {
        const struct cc_object *warm cc_cleanup(op_object_unref_p) =
            cc_cache_get(controller->options.sets, set->meta.namespace, rivals.unplaced.items[i]);
        rc = op_warm_owner(warm) ? op_delete_warm_set(controller, warm, err) : 0;
    }
    if (rc == 0)
        rc = op_delete_warm_set(controller, waiter->deleted, err);
    if (rc != 0)
        return rc;
    cc_log_info("unclaimed set deleted to make room", CC_KV("set", rivals.running), CC_KV("for", waiter->key));
    announce(controller, waiter->deleted, set, arena);
    waiter->deleted_count++;
    waiter->deletion_ends = cc_mono_add_ms(cc_now_mono(), DELETION_MS);
    waiter->next_step = cc_mono_add_ms(cc_now_mono(), OP_GIVE_WAY_SETTLE_MS);
    return 0;
}

static void free_waiter(struct op_waiter *waiter) {
    cc_object_unref(waiter->deleted);
    free(waiter->key);
    free(waiter);
}

int op_give_way_reconcile(void *ctx, const char *key, struct cc_reconcile_result *ret, struct cc_err *err) {
    struct op_pool *controller = ctx;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct op_waiter *waiter = NULL;
    const char *namespace, *name;
    cc_object_key_split(key, &arena, &namespace, &name);
    const struct cc_object *set cc_cleanup(op_object_unref_p) = cc_cache_get(controller->options.sets, namespace, name);
    HASH_FIND_STR(controller->waiters, key, waiter);
    if (!set || !may_wait(controller, set)) {
        if (waiter) {
            end_attempt(controller, waiter);
            HASH_DELETE(hh, controller->waiters, waiter);
            free_waiter(waiter);
        }
        return 0;
    }
    if (!waiter) {
        waiter = CC_NEW(struct op_waiter);
        *waiter = (struct op_waiter){.key = cc_xstrdup(key), .pause_ms = OP_GIVE_WAY_PAUSE_FIRST_MS};
        HASH_ADD_KEYPTR(hh, controller->waiters, waiter->key, strlen(waiter->key), waiter);
    }
    if (waiter->deleted)
        follow_deletion(controller, waiter, set);
    ret->requeue_after_ms = POLL_MS;
    if (cc_mono_is_before(cc_now_mono(), waiter->next_step))
        return 0;
    return op_finish_reconcile(step(controller, waiter, set, &arena, err), ret, err);
}

void op_give_way_free_all(struct op_pool *controller) {
    struct op_waiter *waiter = controller->waiters;
    HASH_CLEAR(hh, controller->waiters);
    while (waiter) {
        struct op_waiter *next = waiter->hh.next;
        free_waiter(waiter);
        waiter = next;
    }
}
