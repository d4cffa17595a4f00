/* Only the UID in a set's controller reference makes it a pool's or a claim's. The operator serves a claim with
 * these requests:
 * 1. It patches a ready set, with its `resourceVersion`, so that the claim becomes its owner. So a set has at most
 *    one claim. The pool likewise deletes only the version that it has read.
 * 2. If the claim brings variables or labels, it patches the pod, and the node reports back. So they are in force
 *    before the claim is Ready.
 * 3. It gets the pool, to confirm that the garbage collector has not read the set as that of a deleted pool. If the
 *    pool is gone, the claim waits two minutes and reads the set.
 * 4. It patches the claim's status, whose set is immutable. So a claim has at most one set. Another, from a late
 *    write or a second leader, is deleted after a live read.
 *
 * Neither pools nor claims have a finalizer: the garbage collector deletes their sets, also one that is created
 * late. Claims have their own queue, and do not wait for a free connection. A refill waits up to 2 s for a burst of
 * claims to end, and the claimed set's own reconcile waits 1 s. */
#include "pool/hand_over.h"

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "kube/cached_patch.h"
#include "kube/uuid.h"
#include "meta/guest_network.h"
#include "pods/live.h"

/* A conflict has shown the set's new version, so the next attempt is likely to succeed. */
#define ATTEMPTS_MAX 4

/* *ret: a reference, or NULL. Sets reconcile->set too if the claim owns it. */
CC_YIELDS static int read_set(struct op_claim_reconcile *reconcile, const char *name, const struct cc_object **ret,
                              struct cc_err *err) {
    const struct op_pool_options *options = &reconcile->controller->options;
    const struct cc_kube_ref ref = {&cc_cocoonset_resource, reconcile->claim->base.meta.namespace, name, NULL};
    int rc = op_read_live(options->claim_kube, &ref, ret, err);
    if (rc != 0 || !*ret)
        return rc;
    cc_cache_observe(options->sets, *ret);
    if (op_is_owned_by(*ret, reconcile->claim) && !cc_object_is_deleting(&(*ret)->meta))
        reconcile->set = cc_object_ref(*ret);
    return 0;
}

/* A write that arrives after this read gives the claim a surplus set, which is then deleted. */
CC_YIELDS static int resolve_last_attempt(struct op_claim_reconcile *reconcile, struct cc_err *err) {
    struct op_claim_notes *notes = reconcile->notes;
    const struct cc_object *live cc_cleanup(op_object_unref_p) = NULL;
    const char *name = notes->candidate ? notes->candidate->meta.name : notes->created;
    int rc = name ? read_set(reconcile, name, &live, err) : 0;
    if (rc != 0 || reconcile->set)
        return rc;
    /* One that has left the pool stays reserved until the cache shows that. */
    if (op_warm_owner(live))
        op_claim_release(reconcile->controller, notes);
    op_object_unref_p(&notes->candidate);
    free(cc_take(notes->created));
    return 0;
}

CC_YIELDS static int patch_set(struct op_claim_reconcile *reconcile, const struct cc_object *set, json_t *take_patch,
                               struct cc_err *err) {
    const struct op_pool_options *options = &reconcile->controller->options;
    const struct cc_kube_ref ref = op_ref_of(&cc_cocoonset_resource, set);
    struct cc_object *patched = NULL;
    int rc = cc_kube_patch_cached(options->claim_kube, options->sets, &ref, take_patch, &patched, err);
    json_decref(take_patch);
    reconcile->set = patched;
    return rc;
}

/* The set keeps its own record, so a forged one gets nothing of the claim's. */
CC_YIELDS static int adopt(struct op_claim_reconcile *reconcile, struct cc_err *err) {
    const struct cc_cocoonclaim *claim = reconcile->claim;
    const struct cc_object *set cc_cleanup(op_object_unref_p) =
        cc_cache_get(reconcile->controller->options.sets, claim->base.meta.namespace, claim->recorded_set);
    op_claim_leave_line(reconcile->controller, reconcile->notes);
    if (op_may_adopt(claim, set))
        return patch_set(reconcile, set, op_owner_patch(set, claim), err);
    op_claim_not_ready(reconcile, CC_CLAIM_SET_NOT_RESTORED,
                       cc_arena_printf(&reconcile->arena,
                                       "the claim had CocoonSet %s; restore that without its ownerReferences, or for a "
                                       "new guest remove the claim's annotation " CC_KEY_CLAIMED_SET,
                                       claim->recorded_set));
    return 0;
}

CC_YIELDS static int create_set(struct op_claim_reconcile *reconcile, const struct op_template *template,
                                const char *seed, const char *record, struct cc_err *err) {
    const struct cc_cocoonclaim *claim = reconcile->claim;
    const char *name = op_pool_set_name(claim->pool_name, seed, &reconcile->arena);
    const struct cc_kube_ref ref = {&cc_cocoonset_resource, claim->base.meta.namespace, name, NULL};
    json_t *set cc_cleanup(cc_json_decref_p) = op_claimed_set(template, name, claim, record);
    json_t *response cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_object *created = NULL;
    int rc = cc_kube_create(reconcile->controller->options.kube, &ref, set, &response, err);
    if (rc == 0 || !op_pool_is_refusal(err))
        reconcile->notes->created = cc_xstrdup(name);
    if (rc == 0)
        rc = cc_cocoonset_decode(response, &created, err);
    reconcile->set = created;
    return rc;
}

/* The name follows from the claim's UID, so that a retry makes no second set. A user can work it out too, and take it.
 */
CC_YIELDS static int create_for_claim(struct op_claim_reconcile *reconcile, const struct op_template *template,
                                      const char *record, struct cc_err *err) {
    char random[CC_UUID_BYTES];
    int rc = create_set(reconcile, template, reconcile->claim->base.meta.uid, record, err);
    if (rc != CC_EXISTS)
        return rc;
    rc = resolve_last_attempt(reconcile, err);
    return rc != 0 || reconcile->set
               ? rc
               : create_set(reconcile, template, cc_uuid_random(reconcile->controller->loop, random), record, err);
}

static void wait_for_pool(struct op_claim_reconcile *reconcile, const struct cc_cocoonpool *pool) {
    const struct cc_condition *ready = &pool->status.ready;
    bool is_current = pool->status.observed_generation == pool->base.meta.generation;
    bool is_stuck = is_current && (cc_text_equal(ready->reason, CC_CLAIM_TEMPLATE_FAILED) ||
                                   cc_text_equal(ready->reason, CC_CLAIM_BLOCKED));
    bool has_cause =
        is_current && !cc_text_equal(ready->reason, CC_POOL_FULL) && !cc_text_equal(ready->reason, CC_POOL_FILLING);
    const char *message = cc_arena_printf(&reconcile->arena, "pool %s has no ready set%s%s", pool->base.meta.name,
                                          has_cause ? ": " : "", has_cause ? ready->message : "");
    /* Passing causes come and go with each set, which is not worth a write to every waiting claim. */
    reconcile->notes->has_shown_cause |= has_cause && cc_text_equal(reconcile->status.ready.message, message);
    if (is_stuck || !reconcile->notes->has_shown_cause ||
        !cc_text_equal(reconcile->status.ready.reason, CC_CLAIM_POOL_EMPTY))
        op_claim_not_ready(reconcile, is_stuck ? ready->reason : CC_CLAIM_POOL_EMPTY, message);
}

/* Whether the node's confirmation of the claim would cover its domain list. A new set selects such a node. */
static bool can_confirm_list(const struct op_pool *controller, const struct cc_object *set) {
    const struct cc_cache *nodes = controller->options.nodes;
    const struct cc_object *pod cc_cleanup(op_object_unref_p) = op_pool_main_pod(controller, set);
    const struct cc_object *node cc_cleanup(op_object_unref_p) =
        pod && nodes ? cc_cache_get(nodes, "", cc_pod_of(pod)->node_name) : NULL;
    return node && cc_strmap_has(&node->meta.labels, CC_KEY_GUEST_FIREWALL);
}

CC_YIELDS static int take_from(struct op_claim_reconcile *reconcile, const struct cc_cocoonpool *pool,
                               const char *record, struct cc_err *err) {
    struct op_pool *controller = reconcile->controller;
    const struct cc_object_meta *meta = &pool->base.meta;
    struct op_template template = op_pool_template(controller, pool, &reconcile->arena);
    if (op_stock_set_waiting(&controller->stock, reconcile->claim, true))
        op_pool_touch(controller, meta->namespace, meta->name);
    const char *name = op_stock_choose(&controller->stock, &template, reconcile->claim);
    const struct cc_object *set = name ? cc_cache_get(controller->options.sets, meta->namespace, name) : NULL;
    /* Also in a pool that makes claims wait: this claim's turn has come, and it would hold up all behind it. */
    bool needs_new_set = set && (op_claim_needs_new_set(reconcile->claim, pool) ||
                                 (*reconcile->claim->egress && !can_confirm_list(controller, set)));
    if (needs_new_set)
        op_object_unref_p(&set);
    if (set) {
        reconcile->notes->candidate = set;
        op_stock_reserve(&controller->stock, set);
        op_pool_mark_busy(controller, reconcile->claim);
        return patch_set(reconcile, set, op_hand_over_patch(pool, set, reconcile->claim, record), err);
    }
    if (template.reason)
        op_claim_not_ready(reconcile, template.reason, template.message);
    else if (pool->waits_when_empty && !needs_new_set)
        wait_for_pool(reconcile, pool);
    else
        return create_for_claim(reconcile, &template, record, err);
    return 0;
}

CC_YIELDS static int take(struct op_claim_reconcile *reconcile, struct cc_err *err) {
    const struct cc_cocoonclaim *claim = reconcile->claim;
    const struct cc_object *pool cc_cleanup(op_object_unref_p) =
        cc_cache_get(reconcile->controller->options.pools, claim->base.meta.namespace, claim->pool_name);
    struct cc_err refusal = {0};
    const char *record;
    if (!pool || cc_object_is_deleting(&pool->meta))
        op_claim_not_ready(
            reconcile, CC_CLAIM_POOL_NOT_FOUND,
            cc_arena_printf(&reconcile->arena,
                            "CocoonPool %s does not exist in namespace %s; create it, or claim from another",
                            claim->pool_name, claim->base.meta.namespace));
    else if (op_gate_refuses(reconcile->controller->options.gate)) /* to its user, a warm guest is a new one too */
        op_claim_not_ready(reconcile, CC_REASON_REGISTRY_OPEN, OP_GATE_MESSAGE);
    else if (op_claim_admit(claim, cc_cocoonpool_of(pool), &reconcile->arena, &record, &refusal) != 0)
        op_claim_not_ready(reconcile, CC_CLAIM_INVALID, refusal.msg);
    else
        return take_from(reconcile, cc_cocoonpool_of(pool), record, err);
    op_claim_leave_line(reconcile->controller, reconcile->notes);
    return 0;
}

CC_YIELDS static int attempt(struct op_claim_reconcile *reconcile, struct cc_err *err) {
    struct cc_object_list owned cc_cleanup(cc_object_list_done);
    op_pool_sets_of(reconcile->controller, &reconcile->claim->base, &owned);
    if (owned.count > 0) {
        reconcile->set = cc_object_ref(owned.items[0]);
        return 0;
    }
    int rc = resolve_last_attempt(reconcile, err);
    if (rc != 0 || reconcile->set)
        return rc;
    return *reconcile->claim->recorded_set ? adopt(reconcile, err) : take(reconcile, err);
}

int op_hand_over(struct op_claim_reconcile *reconcile, struct cc_err *err) {
    int rc = attempt(reconcile, err);
    for (int i = 1; i < ATTEMPTS_MAX && rc != 0 && cc_kube_is_superseded(err) && reconcile->notes->candidate; i++)
        rc = attempt(reconcile, err);
    /* A claim whose hand-over a policy refuses must not keep the set from the others. */
    if (reconcile->set || (rc != 0 && op_pool_is_refusal(err) && reconcile->notes->candidate))
        op_claim_leave_line(reconcile->controller, reconcile->notes);
    return rc;
}
