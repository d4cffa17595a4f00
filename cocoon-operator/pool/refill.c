#include "pool/refill.h"

#include "api/ready_condition.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "kube/cached_patch.h"
#include "kube/uuid.h"
#include "meta/claim.h"
#include "pods/live.h"
#include "pool/give_way.h"
#include "pool/sizing.h"

#define WRITES_MAX 16 /* deletes, and creates, of one reconcile; other namespaces then get their turn */
#define POSTPONE_MAX_MS 2000
#define UNSEEN_RECHECK_MS 30000

struct warm_set {
    const struct cc_object *object;
    enum op_warm_kind kind;
    const char *message;
};

struct refill {
    struct op_pool *controller;
    const struct cc_cocoonpool *pool;
    struct op_pool_notes *notes;
    struct cc_reconcile_result *result;
    struct cc_arena *arena;
    struct op_template template;
    struct warm_set *sets;
    size_t set_count;
    struct op_pool_census census;
    struct op_health worst;          /* of the current sets */
    const struct cc_object *blocked; /* one of them; NULL = none */
    const char *last_name, *failed_write, *gives_way_to;
};

/* --- notes -------------------------------------------------------------------------------------------------------- */

void op_pool_notes_free(struct op_pool *controller, struct op_pool_notes *notes) {
    HASH_DELETE(hh, controller->pool_notes, notes);
    json_decref(notes->unseen);
    free(notes->key);
    free(notes->uid);
    free(notes->revision);
    free(notes->failure);
    free(notes);
}

static struct op_pool_notes *add_notes(struct op_pool *controller, const char *key, const char *uid) {
    struct op_pool_notes *notes = CC_NEW(struct op_pool_notes);
    notes->key = cc_xstrdup(key);
    notes->uid = cc_xstrdup(uid);
    notes->unseen = json_object();
    HASH_ADD_KEYPTR(hh, controller->pool_notes, notes->key, strlen(notes->key), notes);
    return notes;
}

static void warn(const struct refill *refill, const char *reason, const char *message) {
    op_pool_event(refill->controller, &cc_cocoonpool_resource, &refill->pool->base, CC_EVENT_WARNING, reason, message);
}

/* A snapshot of 0.3.0 does not record the variables of a claim, so its set is consulted too. */
static bool had_variables(const struct refill *refill) {
    const struct cc_object *object cc_cleanup(op_object_unref_p) = op_pool_snapshot(refill->controller, refill->pool);
    const struct cc_cocoonsnapshot *snapshot = cc_cocoonsnapshot_of(object);
    if (!snapshot)
        return false;
    const struct cc_object *set cc_cleanup(op_object_unref_p) =
        cc_cache_get(refill->controller->options.sets, object->meta.namespace, snapshot->status.set_name);
    return snapshot->had_variables || (set && cc_claim_has_variables(&set->meta));
}

static bool is_edited(const struct cc_cocoonpool *pool) {
    return pool->status.observed_generation != pool->base.meta.generation;
}

static void note_spec(struct refill *refill) {
    struct op_pool_notes *notes = refill->notes;
    if (refill->pool->max_claim_s < 0 && is_edited(refill->pool))
        warn(refill, OP_EVENT_EXPIRY_IGNORED, "spec.maxClaimDuration cannot be read; write a duration such as 24h");
    if (cc_text_equal(notes->revision, refill->template.revision))
        return;
    free(notes->revision);
    notes->revision = cc_xstrdup(refill->template.revision);
    notes->failed_rounds = 0;
    if (!refill->template.reason && had_variables(refill))
        warn(refill, OP_EVENT_TEMPLATE_HAD_VARIABLES,
             cc_arena_printf(refill->arena,
                             "the guest of CocoonSnapshot %s had variables, which every claim can find in its memory; "
                             "take the snapshot of a guest without env and envFrom",
                             refill->pool->from_snapshot));
}

/* A refill costs several times the requests of a claim, so it waits for the end of a burst unless claims need it. */
static bool is_postponed(struct refill *refill) {
    struct op_pool_notes *notes = refill->notes;
    if (!cc_mono_is_before(cc_now_mono(), notes->burst_ends)) {
        notes->postponed_until.ns = 0;
        return false;
    }
    if (notes->postponed_until.ns == 0)
        notes->postponed_until = cc_mono_add_ms(cc_now_mono(), POSTPONE_MAX_MS);
    op_requeue_at(refill->result, notes->burst_ends);
    return !is_edited(refill->pool) && cc_mono_is_before(cc_now_mono(), notes->postponed_until) &&
           op_stock_count_ready(&refill->controller->stock, &refill->template) >=
               op_stock_count_waiting(&refill->controller->stock, refill->pool);
}

/* --- observing ---------------------------------------------------------------------------------------------------- */

static void expect_set(struct refill *refill, const char *name) {
    cc_json_set_int(refill->notes->unseen, name, cc_mono_add_ms(cc_now_mono(), UNSEEN_RECHECK_MS).ns);
}

/* The cache never shows a set that is too large for it, or one that was deleted while the watch was down. */
CC_YIELDS static int check_unseen(struct refill *refill, struct cc_err *err) {
    json_t *unseen cc_cleanup(cc_json_decref_p) = json_copy(refill->notes->unseen);
    const char *name;
    json_t *due;
    json_object_foreach (unseen, name, due) {
        const struct cc_kube_ref ref = {&cc_cocoonset_resource, refill->pool->base.meta.namespace, name, NULL};
        const struct cc_object *live cc_cleanup(op_object_unref_p) = NULL;
        if (cc_now_mono().ns < json_integer_value(due))
            continue;
        int rc = op_read_live(refill->controller->options.kube, &ref, &live, err);
        if (rc != 0)
            return rc;
        if (json_object_del(refill->notes->unseen, name) == 0 && op_warm_owner(live))
            expect_set(refill, name);
    }
    return 0;
}

static bool is_overdue(struct refill *refill, const struct cc_object *set) {
    const struct cc_mono due = {cc_json_int(refill->controller->ready_by, set->meta.uid, 0)};
    if (!cc_mono_is_before(cc_now_mono(), due))
        return due.ns != 0;
    op_requeue_at(refill->result, due);
    return false;
}

static struct warm_set classify(struct refill *refill, const struct cc_object *set) {
    static const enum op_warm_kind kinds[] = {[OP_HEALTH_READY] = OP_WARM_READY,
                                              [OP_HEALTH_WAITING] = OP_WARM_STARTING,
                                              [OP_HEALTH_PROBING] = OP_WARM_STARTING,
                                              [OP_HEALTH_BLOCKED] = OP_WARM_STARTING,
                                              [OP_HEALTH_FAILED] = OP_WARM_FAILED};
    struct op_health health = op_pool_health(refill->controller, set, refill->arena);
    if (health.state == OP_HEALTH_LEAVING)
        return (struct warm_set){set, OP_WARM_LEAVING, ""};
    if (!cc_text_starts_with(cc_strmap_text(&set->meta.labels, CC_KEY_POOL_REVISION), refill->template.revision))
        return (struct warm_set){
            set, refill->pool->is_rolling && health.state == OP_HEALTH_READY ? OP_WARM_STAND_IN : OP_WARM_OUTDATED, ""};
    if (is_overdue(refill, set))
        health.state = OP_HEALTH_FAILED;
    if (health.state == OP_HEALTH_BLOCKED &&
        (!refill->blocked || strcmp(set->meta.name, refill->blocked->meta.name) < 0))
        refill->blocked = set;
    if (health.state > refill->worst.state)
        refill->worst = health;
    return (struct warm_set){set, kinds[health.state], health.message};
}

/* Failed sets stay for the time of the backoff, which lets users inspect them and nodes retry. */
static bool is_backoff_over(struct refill *refill) {
    struct op_pool_notes *notes = refill->notes;
    if (refill->worst.state != OP_HEALTH_FAILED) {
        notes->replace_at.ns = 0;
        return false;
    }
    free(notes->failure);
    notes->failure = cc_xstrdup(refill->worst.message);
    if (notes->replace_at.ns == 0)
        notes->replace_at = cc_mono_add_ms(cc_now_mono(), op_pool_backoff_ms(notes->failed_rounds));
    op_requeue_at(refill->result, notes->replace_at);
    return !cc_mono_is_before(cc_now_mono(), notes->replace_at);
}

static void take_census(struct refill *refill, const struct cc_object_list *sets) {
    struct op_pool_census *census = &refill->census;
    refill->sets = CC_ARENA_ARRAY(refill->arena, struct warm_set, sets->count + 1);
    for (size_t i = 0; i < sets->count; i++) {
        if (op_stock_is_reserved(&refill->controller->stock, sets->items[i]))
            continue;
        struct warm_set set = classify(refill, sets->items[i]);
        refill->sets[refill->set_count++] = set;
        census->sets[set.kind]++;
    }
    census->wanted = refill->pool->replicas;
    census->unseen = (int)json_object_size(refill->notes->unseen);
    refill->gives_way_to =
        cc_arena_strdup(refill->arena, op_gives_way_to(refill->controller, refill->pool->base.meta.namespace));
    census->can_create = !refill->template.reason && !refill->gives_way_to;
    census->is_blocked = census->can_create && cc_text_equal(refill->pool->status.ready.reason, CC_CLAIM_BLOCKED);
    census->is_backoff_over = is_backoff_over(refill);
}

/* --- acting ------------------------------------------------------------------------------------------------------- */

CC_YIELDS static int delete_set(struct refill *refill, const struct warm_set *set, struct cc_err *err) {
    int rc = op_delete_warm_set(refill->controller, set->object, err);
    if (rc == 0 && set->kind == OP_WARM_FAILED)
        warn(refill, OP_EVENT_WARM_SET_FAILED, cc_arena_printf(refill->arena, "deleted %s", set->message));
    return rc;
}

/* A create that takes effect despite its error only makes a surplus, which is deleted. */
CC_YIELDS static int create_set(struct refill *refill, struct cc_err *err) {
    const struct cc_object_meta *pool = &refill->pool->base.meta;
    char random[CC_UUID_BYTES];
    const char *name = op_pool_set_name(pool->name, cc_uuid_random(refill->controller->loop, random), refill->arena);
    const struct cc_kube_ref ref = {&cc_cocoonset_resource, pool->namespace, name, NULL};
    json_t *set cc_cleanup(cc_json_decref_p) = op_warm_set(&refill->template, name);
    expect_set(refill, name);
    refill->last_name = name;
    int rc = cc_kube_create(refill->controller->options.kube, &ref, set, NULL, err);
    if (rc != 0)
        json_object_del(refill->notes->unseen, name);
    return rc;
}

/* Each write changes a set, which brings the next reconcile. */
CC_YIELDS static int resize(struct refill *refill, struct cc_err *err) {
    struct op_pool_sizing sizing = op_pool_size(&refill->census);
    int deletes = 0, rc = 0;
    for (size_t i = 0; i < refill->set_count; i++) {
        if (sizing.deletes[refill->sets[i].kind]-- <= 0)
            continue;
        if (deletes++ == WRITES_MAX)
            return 0;
        rc = delete_set(refill, &refill->sets[i], err);
        if (rc != 0)
            return rc;
    }
    if (refill->census.is_backoff_over) {
        refill->notes->failed_rounds++;
        refill->notes->replace_at.ns = 0;
    }
    for (int i = 0; i < sizing.creates && i < WRITES_MAX && rc == 0; i++)
        rc = create_set(refill, err);
    return rc;
}

/* --- the status --------------------------------------------------------------------------------------------------- */

/* The reason and the message. The template is blamed only when a replacement has failed too. */
static struct cc_pair explain(const struct refill *refill) {
    int failures = refill->notes->failed_rounds + (refill->notes->replace_at.ns != 0);
    if (refill->template.reason)
        return (struct cc_pair){refill->template.reason, refill->template.message};
    if (refill->census.sets[OP_WARM_READY] >= refill->pool->replicas)
        return (struct cc_pair){CC_POOL_FULL, "all sets are ready"};
    if (refill->failed_write || refill->worst.state == OP_HEALTH_BLOCKED)
        return (struct cc_pair){CC_CLAIM_BLOCKED, cc_text_or(refill->failed_write, refill->worst.message)};
    if (refill->gives_way_to)
        return (struct cc_pair){
            CC_CLAIM_BLOCKED, cc_arena_printf(refill->arena, "CocoonSet %s waits for quota or a host, and comes first",
                                              refill->gives_way_to)};
    if (failures > 0)
        return (struct cc_pair){failures > 1 ? CC_CLAIM_TEMPLATE_FAILED : CC_POOL_REPLACING, refill->notes->failure};
    if (refill->worst.state == OP_HEALTH_PROBING)
        return (struct cc_pair){refill->worst.reason, refill->worst.message};
    return (struct cc_pair){CC_POOL_FILLING, "sets are starting"};
}

/* Each create has another name. Without it the message is stable, and a retry costs no write to each waiting claim. */
static const char *describe_failure(const struct refill *refill, const struct cc_err *err) {
    char *message = cc_arena_strdup(refill->arena, err->msg);
    size_t prefix = strlen(refill->pool->base.meta.name) + 1;
    for (char *at = refill->last_name ? strstr(message, refill->last_name) : NULL; at;
         at = strstr(at, refill->last_name))
        memset(at + prefix, '*', strlen(refill->last_name) - prefix);
    return message;
}

CC_YIELDS static int write_status(struct refill *refill, struct cc_err *err) {
    const struct op_pool *controller = refill->controller;
    const struct cc_cocoonpool *pool = refill->pool;
    const struct cc_kube_ref ref = {&cc_cocoonpool_resource, pool->base.meta.namespace, pool->base.meta.name, "status"};
    const char *labels[] = {ref.namespace, ref.name};
    const struct cc_pair why = explain(refill);
    struct cc_cocoonpool_status status = {
        .observed_generation = pool->base.meta.generation,
        .replicas = (int32_t)refill->set_count,
        .ready_replicas = refill->census.sets[OP_WARM_READY] + refill->census.sets[OP_WARM_STAND_IN],
        .waiting_claims = (int32_t)op_stock_count_waiting(&controller->stock, pool),
        .selector = cc_arena_printf(refill->arena, CC_KEY_POOL_NAME "=%s,!" CC_KEY_CLAIM_UID, ref.name),
        .ready = pool->status.ready,
    };
    cc_ready_condition_set(&status.ready, cc_text_equal(why.key, CC_POOL_FULL), why.key, why.value, cc_now_wall(),
                           refill->arena);
    status.ready.observed_generation = status.observed_generation;
    cc_metric_set(controller->desired, pool->replicas, labels);
    cc_metric_set(controller->ready, status.ready_replicas, labels);
    cc_metric_set(controller->waiting, status.waiting_claims, labels);
    json_t *patch cc_cleanup(cc_json_decref_p) =
        op_status_change(&pool->base, cc_cocoonpool_status_encode(&pool->status), cc_cocoonpool_status_encode(&status));
    return patch ? cc_kube_patch_cached(controller->options.kube, controller->options.pools, &ref, patch, NULL, err)
                 : 0;
}

CC_YIELDS static int run(struct refill *refill, struct cc_err *err) {
    struct cc_object_list sets cc_cleanup(cc_object_list_done) = {0};
    refill->template = op_pool_template(refill->controller, refill->pool, refill->arena);
    note_spec(refill);
    if (is_postponed(refill))
        return 0;
    int rc = check_unseen(refill, err);
    if (rc != 0)
        return rc;
    op_pool_sets_of(refill->controller, &refill->pool->base, &sets);
    take_census(refill, &sets);
    if (refill->blocked)
        op_give_way_notice(refill->controller, refill->blocked);
    rc = resize(refill, err);
    if (rc == CC_CANCELED)
        return rc;
    refill->result->requeue = rc != 0;
    if (rc != 0 && rc != CC_CONFLICT)
        refill->failed_write = describe_failure(refill, err);
    if (json_object_size(refill->notes->unseen) > 0)
        op_requeue_at(refill->result, cc_mono_add_ms(cc_now_mono(), UNSEEN_RECHECK_MS));
    return write_status(refill, err);
}

int op_pool_reconcile(void *ctx, const char *key, struct cc_reconcile_result *ret, struct cc_err *err) {
    struct op_pool *controller = ctx;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *namespace, *name;
    cc_object_key_split(key, &arena, &namespace, &name);
    const struct cc_object *pool cc_cleanup(op_object_unref_p) =
        cc_cache_get(controller->options.pools, namespace, name);
    struct op_pool_notes *notes = op_pool_notes_find(controller, namespace, name);
    bool exists = pool && !cc_object_is_deleting(&pool->meta);
    if (notes && (!exists || !cc_text_equal(notes->uid, pool->meta.uid))) {
        const char *labels[] = {namespace, name};
        op_pool_notes_free(controller, cc_take(notes));
        cc_metric_remove(controller->desired, labels);
        cc_metric_remove(controller->ready, labels);
        cc_metric_remove(controller->waiting, labels);
    }
    if (!exists)
        return 0;
    struct refill refill = {.controller = controller,
                            .pool = cc_cocoonpool_of(pool),
                            .notes = notes ? notes : add_notes(controller, key, pool->meta.uid),
                            .result = ret,
                            .arena = &arena};
    return op_finish_reconcile(run(&refill, err), ret, err);
}
