#include "pool/context.h"

#include "pods/node_support.h"
#include "api/node.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/vm_name.h"

struct op_pool_notes *op_pool_notes_find(const struct op_pool *controller, const char *namespace, const char *name) {
    char *key cc_cleanup(cc_free_p) = cc_xasprintf("%s/%s", namespace, name);
    struct op_pool_notes *notes = NULL;
    HASH_FIND_STR(controller->pool_notes, key, notes);
    return notes;
}

void op_pool_mark_busy(struct op_pool *controller, const struct cc_cocoonclaim *claim) {
    struct op_pool_notes *notes = op_pool_notes_find(controller, claim->base.meta.namespace, claim->pool_name);
    if (notes)
        notes->burst_ends = cc_mono_add_ms(cc_now_mono(), OP_POOL_BATCH_MS);
}

bool op_pool_is_busy(const struct op_pool *controller, const char *namespace, const char *name) {
    const struct op_pool_notes *notes = op_pool_notes_find(controller, namespace, name);
    return notes && cc_mono_is_before(cc_now_mono(), notes->burst_ends);
}

void op_pool_touch(struct op_pool *controller, const char *namespace, const char *name) {
    char *key cc_cleanup(cc_free_p) = cc_xasprintf("%s/%s", namespace, name);
    cc_work_queue_add_after(controller->pool_queue, key, OP_POOL_BATCH_MS);
}

void op_pool_offer(struct op_pool *controller, const char *namespace, const char *name) {
    const struct cc_object *pool cc_cleanup(op_object_unref_p) =
        cc_cache_get(controller->options.pools, namespace, name);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    if (!pool)
        return;
    struct op_template template = op_pool_template(controller, cc_cocoonpool_of(pool), &arena);
    op_stock_wake(&controller->stock, &template, controller->claim_queue);
}

const struct cc_object *op_pool_snapshot(const struct op_pool *controller, const struct cc_cocoonpool *pool) {
    return cc_cache_get(controller->options.snapshots, pool->base.meta.namespace, pool->from_snapshot);
}

struct op_template op_pool_template(const struct op_pool *controller, const struct cc_cocoonpool *pool,
                                    struct cc_arena *arena) {
    const struct cc_object *snapshot cc_cleanup(op_object_unref_p) = op_pool_snapshot(controller, pool);
    struct op_template template = op_template_of(pool, cc_cocoonsnapshot_of(snapshot), arena);
    const struct op_pool_notes *notes =
        template.boot_snapshot ? op_pool_notes_find(controller, pool->base.meta.namespace, pool->base.meta.name) : NULL;
    if (op_gate_refuses(controller->options.gate)) {
        template.reason = CC_REASON_REGISTRY_OPEN;
        template.message = OP_GATE_MESSAGE;
    }
    /* The snapshot may be why a set has failed, so its replacement boots. */
    if (notes && (notes->failed_rounds > 0 || notes->replace_at.ns != 0))
        template.boot_snapshot = NULL;
    return template;
}

const struct cc_object *op_pool_main_pod(const struct op_pool *controller, const struct cc_object *set) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_object *pod =
        cc_cache_get(controller->options.pods, set->meta.namespace, cc_agent_pod_name(set->meta.name, 0, &arena));
    const struct cc_owner_reference *owner = op_owner_of(pod, &cc_cocoonset_resource);
    if (!owner || !cc_text_equal(owner->uid, set->meta.uid))
        op_object_unref_p(&pod);
    return pod;
}

bool op_pool_avoids_node(const struct cc_object *node) {
    return node && (cc_node_of(node)->unschedulable || op_node_is_unsupported(cc_node_of(node)));
}

struct op_health op_pool_health(const struct op_pool *controller, const struct cc_object *set, struct cc_arena *arena) {
    const struct cc_cache *nodes = controller->options.nodes;
    const struct cc_object *pod cc_cleanup(op_object_unref_p) = op_pool_main_pod(controller, set);
    const struct cc_object *node cc_cleanup(op_object_unref_p) =
        pod && nodes ? cc_cache_get(nodes, "", cc_pod_of(pod)->node_name) : NULL;
    if (op_pool_avoids_node(node))
        return (struct op_health){OP_HEALTH_LEAVING, CC_CLAIM_PENDING,
                                  cc_node_of(node)->unschedulable ? "its host is cordoned"
                                                                  : "its node has an unsupported agent"};
    return op_warm_health(cc_cocoonset_of(set), cc_pod_of(pod), arena);
}

void op_pool_sets_of(const struct op_pool *controller, const struct cc_object *owner, struct cc_object_list *ret) {
    char *key cc_cleanup(cc_free_p) = cc_xasprintf("%s/%s", owner->meta.namespace, owner->meta.uid);
    cc_cache_by_index(controller->options.sets, controller->sets_by_owner, key, ret);
}

struct cc_kube_ref op_ref_of(const struct cc_kube_resource *kind, const struct cc_object *object) {
    return (struct cc_kube_ref){kind, object->meta.namespace, object->meta.name, NULL};
}

void op_pool_event(const struct op_pool *controller, const struct cc_kube_resource *kind,
                   const struct cc_object *object, enum cc_event_type type, const char *reason, const char *message) {
    const struct cc_object_meta *meta = &object->meta;
    const struct cc_event_object about = {kind, meta->namespace, meta->name, meta->uid, meta->resource_version};
    cc_event_record(controller->options.events, &about, type, reason, "%s", message);
}

bool op_pool_is_refusal(const struct cc_err *err) {
    return err->code == CC_DENIED || (err->code == CC_INVALID && !err->uid_mismatch);
}

int op_delete_version(const struct op_pool *controller, const struct cc_kube_resource *kind,
                      const struct cc_object *object, struct cc_err *err) {
    const struct cc_kube_ref ref = op_ref_of(kind, object);
    const struct cc_kube_delete_options options = {object->meta.uid, -1, object->meta.resource_version};
    int rc = cc_kube_delete(controller->options.kube, &ref, &options, err);
    return rc == CC_NOT_FOUND ? 0 : rc;
}

int op_delete_warm_set(struct op_pool *controller, const struct cc_object *set, struct cc_err *err) {
    const struct cc_object *cached cc_cleanup(op_object_unref_p) =
        cc_cache_get(controller->options.sets, set->meta.namespace, set->meta.name);
    if (cached != set || op_stock_is_reserved(&controller->stock, set))
        return cc_err_set(err, CC_CONFLICT, "delete CocoonSet %s: it has changed", set->meta.name);
    op_stock_reserve(&controller->stock, set);
    int rc = op_delete_version(controller, &cc_cocoonset_resource, set, err);
    if (rc != 0) {
        op_stock_release(&controller->stock, set);
        op_pool_offer(controller, set->meta.namespace, op_warm_owner(set)->name);
    }
    return rc;
}

json_t *op_status_change(const struct cc_object *object, json_t *take_present, json_t *take_wanted) {
    json_t *patch = json_equal(take_present, take_wanted)
                        ? NULL
                        : json_pack("{s:{s:s}, s:O}", "metadata", "resourceVersion", object->meta.resource_version,
                                    "status", take_wanted);
    json_decref(take_present);
    json_decref(take_wanted);
    return patch;
}

void op_requeue_at(struct cc_reconcile_result *result, struct cc_mono time) {
    int64_t left_ms = cc_mono_diff_ms(time, cc_now_mono());
    int64_t delay_ms = left_ms < 0 ? 1 : left_ms + 1;
    if (result->requeue_after_ms == 0 || delay_ms < result->requeue_after_ms)
        result->requeue_after_ms = delay_ms;
}

int op_finish_reconcile(int rc, struct cc_reconcile_result *result, const struct cc_err *err) {
    bool is_superseded = rc != 0 && cc_kube_is_superseded(err);
    if (is_superseded || result->requeue)
        *result = (struct cc_reconcile_result){.requeue = true};
    return is_superseded ? 0 : rc;
}
