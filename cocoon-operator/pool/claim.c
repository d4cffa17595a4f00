#include "pool/claim.h"

#include "api/ready_condition.h"
#include "api/summary.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "kube/cached_patch.h"
#include "kube/patch.h"
#include "meta/claim.h"
#include "meta/credential_replace.h"
#include "meta/credentials.h"
#include "meta/guest_network.h"
#include "meta/pod_network.h"
#include "meta/vm_name.h"
#include "pods/failures.h"
#include "pods/live.h"
#include "pool/claim_end.h"
#include "pool/hand_over.h"
#include "pool/health.h"

#define SETTLE_MS 1000        /* writes that a new claim can do without wait so long */
#define RECORD_LATEST_MS 5000 /* and during a burst so long */

/* True until that long after the claim was first seen or got its set. A reconcile follows then. */
static bool is_younger_than(struct op_claim_reconcile *reconcile, int64_t age_ms) {
    struct cc_mono end = cc_mono_add_ms(reconcile->notes->taken_at, age_ms);
    if (!cc_mono_is_before(cc_now_mono(), end))
        return false;
    op_requeue_at(reconcile->result, end);
    return true;
}

/* Only the API server can tell that the set is gone. */
CC_YIELDS static int find_bound_set(struct op_claim_reconcile *reconcile, struct cc_err *err) {
    const struct op_pool_options *options = &reconcile->controller->options;
    const struct cc_cocoonclaim_status *status = &reconcile->claim->status;
    const struct cc_kube_ref ref = {&cc_cocoonset_resource, reconcile->claim->base.meta.namespace, status->set_name,
                                    NULL};
    if (cc_text_equal(status->ready.reason, CC_CLAIM_SET_DELETED))
        return 0;
    const struct cc_object *set cc_cleanup(op_object_unref_p) = cc_cache_get(options->sets, ref.namespace, ref.name);
    if (!op_is_owned_by(set, reconcile->claim) || !cc_text_equal(set->meta.uid, status->set_uid)) {
        op_object_unref_p(&set);
        int rc = op_read_live(options->kube, &ref, &set, err);
        if (rc != 0)
            return rc;
        reconcile->result->requeue = set != NULL; /* the cache may never show it, nor its deletion */
    }
    if (set && cc_text_equal(set->meta.uid, status->set_uid) && !cc_object_is_deleting(&set->meta))
        reconcile->set = cc_take(set);
    else
        op_claim_not_ready(reconcile, CC_CLAIM_SET_DELETED,
                           cc_arena_printf(&reconcile->arena,
                                           "CocoonSet %s was deleted; create a new claim for another guest", ref.name));
    return 0;
}

/* The set's controller would do the same, but later. */
CC_YIELDS static int pass_to_pod(struct op_claim_reconcile *reconcile, struct cc_err *err) {
    const struct op_pool_options *options = &reconcile->controller->options;
    const struct cc_object *pod cc_cleanup(op_object_unref_p) = op_pool_main_pod(reconcile->controller, reconcile->set);
    json_t *metadata = json_object();
    json_t *patch cc_cleanup(cc_json_decref_p) = json_pack("{s:o}", "metadata", metadata);
    if (pod && !cc_strmap_has(&pod->meta.annotations, CC_KEY_CLAIM_RECORD))
        cc_claim_pod_metadata(&reconcile->set->meta, &pod->meta, metadata);
    if (!pod || json_object_size(metadata) == 0)
        return 0;
    /* In the same write, so that the node's confirmation of the claim covers its restrictions and credentials. */
    cc_pod_network_metadata(cc_cocoonset_of(reconcile->set), NULL, &pod->meta, metadata);
    const struct cc_kube_ref ref = op_ref_of(&cc_pod_resource, pod);
    cc_json_set_text(metadata, "uid", pod->meta.uid);
    /* A write that timed out must not replace a later list. After a conflict, the set's controller writes the pod. */
    bool has_list = cc_json_path(metadata, "annotations", CC_KEY_EGRESS, NULL) != NULL;
    if (has_list)
        cc_json_set_text(metadata, "resourceVersion", pod->meta.resource_version);
    int rc = cc_kube_patch_cached(options->claim_kube, options->pods, &ref, patch, NULL, err);
    return has_list && rc == CC_CONFLICT ? 0 : rc;
}

static enum op_health_state observe(struct op_claim_reconcile *reconcile) {
    const struct cc_object *pod cc_cleanup(op_object_unref_p) = op_pool_main_pod(reconcile->controller, reconcile->set);
    struct op_health health = op_claimed_health(cc_cocoonset_of(reconcile->set), cc_pod_of(pod), &reconcile->arena);
    const struct cc_strmap *secrets = &reconcile->claim->credentials;
    reconcile->status.are_credentials_replaced =
        secrets->count > 0 && cc_credentials_are_replaced(cc_cocoonset_of(reconcile->set)->egress, secrets);
    if (health.state == OP_HEALTH_READY && cc_credentials_conflict(cc_cocoonset_of(reconcile->set)->egress, secrets))
        health = (struct op_health){OP_HEALTH_BLOCKED, CC_CLAIM_CREDENTIALS_NOT_READY,
                                    "spec.egress of the claim's set does not name the Secrets of spec.credentials; "
                                    "edit the set, or create a new claim"};
    bool is_ready = pod && health.state == OP_HEALTH_READY;
    reconcile->status.pod_ip = is_ready ? cc_arena_strdup(&reconcile->arena, cc_pod_of(pod)->pod_ip) : "";
    reconcile->status.losses = cc_cocoonset_of(reconcile->set)->status.losses;
    reconcile->status.loss_count = cc_cocoonset_of(reconcile->set)->status.loss_count;
    cc_ready_condition_set(&reconcile->status.ready, is_ready, health.reason, health.message, cc_now_wall(),
                           &reconcile->arena);
    return health.state;
}

/* The garbage collector reads a set of a deleted pool, and may then delete it by its UID alone, although it was claimed
 * in between. That cannot have happened if the pool still exists after the hand-over. A finalizer on the pool would not
 * stop a foreground deletion. */
CC_YIELDS static int confirm_pool(struct op_claim_reconcile *reconcile, const char *pool_uid, struct cc_err *err) {
    const struct cc_kube_ref ref = {&cc_cocoonpool_resource, reconcile->claim->base.meta.namespace,
                                    reconcile->claim->pool_name, NULL};
    const struct cc_object *pool cc_cleanup(op_object_unref_p) = NULL;
    int rc = op_read_live(reconcile->controller->options.claim_kube, &ref, &pool, err);
    reconcile->notes->is_pool_confirmed =
        pool && cc_text_equal(pool->meta.uid, pool_uid) && !cc_object_is_deleting(&pool->meta);
    return rc;
}

/* *ret: no such delete has come or can still come. The cache may not show one yet; a reconcile follows when it does. */
CC_YIELDS static int outlast_collector(struct op_claim_reconcile *reconcile, bool *ret, struct cc_err *err) {
    const struct cc_kube_ref ref = op_ref_of(&cc_cocoonset_resource, reconcile->set);
    const struct cc_object *live cc_cleanup(op_object_unref_p) = NULL;
    int rc = is_younger_than(reconcile, OP_CLAIM_COLLECTOR_MS)
                 ? 0
                 : op_read_live(reconcile->controller->options.kube, &ref, &live, err);
    *ret = live && op_is_owned_by(live, reconcile->claim) && !cc_object_is_deleting(&live->meta);
    return rc;
}

static void name_set(struct op_claim_reconcile *reconcile, const struct cc_claim_terms *terms) {
    struct cc_cocoonclaim_status *status = &reconcile->status;
    status->set_name = reconcile->set->meta.name;
    status->set_uid = reconcile->set->meta.uid;
    status->pod_name = cc_agent_pod_name(status->set_name, 0, &reconcile->arena);
    status->is_warm = *terms->pool_uid != '\0';
    if (terms->max_claim_s > 0) /* rounded up, since it is stored in whole seconds */
        status->deadline.ns = (cc_now_wall().ns / CC_NS_PER_S + 1 + terms->max_claim_s) * CC_NS_PER_S;
}

CC_YIELDS static int bind_set(struct op_claim_reconcile *reconcile, struct cc_err *err) {
    struct op_claim_notes *notes = reconcile->notes;
    const struct cc_claim_terms terms = cc_claim_terms_of(&reconcile->set->meta, &reconcile->arena);
    bool was_in_pool = *terms.pool_uid && op_was_taken_by(reconcile->set, reconcile->claim);
    if (!cc_text_equal(notes->taken_uid, reconcile->set->meta.uid)) {
        free(notes->taken_uid);
        notes->taken_uid = cc_xstrdup(reconcile->set->meta.uid);
        notes->taken_at = cc_now_mono();
        notes->is_pool_confirmed = false;
    }
    int rc = was_in_pool && !notes->is_pool_confirmed ? confirm_pool(reconcile, terms.pool_uid, err) : 0;
    bool is_safe = !was_in_pool || notes->is_pool_confirmed;
    if (rc == 0 && !is_safe)
        rc = outlast_collector(reconcile, &is_safe, err);
    if (rc != 0)
        return rc;
    if (notes->is_pool_confirmed)
        op_pool_mark_busy(reconcile->controller, reconcile->claim);
    if (!is_safe)
        op_claim_not_ready(
            reconcile, CC_CLAIM_PENDING,
            "the pool was deleted during the hand-over; waiting to see whether the set is deleted with it");
    else if (observe(reconcile) == OP_HEALTH_WAITING && was_in_pool && is_younger_than(reconcile, SETTLE_MS))
        reconcile->status = reconcile->claim->status; /* the node is about to report, and one write can then say all */
    else
        name_set(reconcile, &terms);
    return 0;
}

CC_YIELDS static int follow_set(struct op_claim_reconcile *reconcile, struct cc_err *err) {
    bool is_bound = *reconcile->claim->status.set_name != '\0';
    int rc = is_bound ? find_bound_set(reconcile, err) : op_hand_over(reconcile, err);
    if (rc != 0 || !reconcile->set)
        return rc;
    struct cc_err pod_err = {0};
    int pod_rc = pass_to_pod(reconcile, &pod_err);
    /* Also without the pod's write, or the claim would hold a set and have no deadline. */
    if (is_bound)
        observe(reconcile);
    else
        rc = bind_set(reconcile, err);
    if (rc != 0 || pod_rc == 0)
        return rc;
    *err = pod_err;
    return pod_rc;
}

/* Without a set, what was last known of it stays. */
static void summarize(struct op_claim_reconcile *reconcile) {
    const struct cc_cocoonclaim *claim = reconcile->claim;
    const struct cc_summary *of_set =
        reconcile->set && *reconcile->status.set_name ? &cc_cocoonset_of(reconcile->set)->status.summary : NULL;
    struct cc_summary *summary = &reconcile->status.summary;
    if (of_set)
        *summary = *of_set;
    summary->created_by = cc_created_by(&claim->base.meta, &reconcile->arena);
    summary->end = cc_summary_earlier_end(cc_summary_earlier_end(claim->shutdown_time, reconcile->status.deadline),
                                          of_set ? of_set->end : (struct cc_wall){0});
}

CC_YIELDS static int write_status(struct op_claim_reconcile *reconcile, struct cc_err *err) {
    const struct op_pool *controller = reconcile->controller;
    const struct cc_cocoonclaim *claim = reconcile->claim;
    struct cc_cocoonclaim_status *status = &reconcile->status;
    const struct cc_kube_ref ref = {&cc_cocoonclaim_resource, claim->base.meta.namespace, claim->base.meta.name,
                                    "status"};
    /* Clients give up at an error, and the pool or its snapshot may have been created just before the claim. */
    if (!*status->set_name && cc_claim_reason_is_error(status->ready.reason) && is_younger_than(reconcile, SETTLE_MS))
        return 0;
    status->ready.observed_generation = claim->base.meta.generation;
    /* A claim that has nothing else to report yet is not written for its summary. */
    if (!cc_text_is_empty(status->ready.reason))
        summarize(reconcile);
    json_t *patch cc_cleanup(cc_json_decref_p) = op_status_change(
        &claim->base, cc_cocoonclaim_status_encode(&claim->status), cc_cocoonclaim_status_encode(status));
    int rc =
        patch ? cc_kube_patch_cached(controller->options.claim_kube, controller->options.claims, &ref, patch, NULL, err)
              : 0;
    if (rc == 0 && *status->set_name && !*claim->status.set_name)
        cc_metric_add(controller->claimed, 1, (const char *[]){status->is_warm ? "warm" : "cold"});
    return rc;
}

CC_YIELDS static int record_for_backups(struct op_claim_reconcile *reconcile, struct cc_err *err) {
    const struct op_pool_options *options = &reconcile->controller->options;
    const struct cc_cocoonclaim *claim = reconcile->claim;
    const struct cc_kube_ref ref = op_ref_of(&cc_cocoonclaim_resource, &claim->base);
    if (!*claim->status.set_name || cc_text_equal(claim->recorded_set, claim->status.set_name))
        return 0;
    if (is_younger_than(reconcile, SETTLE_MS) ||
        (op_pool_is_busy(reconcile->controller, ref.namespace, claim->pool_name) &&
         is_younger_than(reconcile, RECORD_LATEST_MS)))
        return 0;
    const char *uid = reconcile->set ? cc_strmap_text(&reconcile->set->meta.labels, CC_KEY_CLAIM_UID) : "";
    json_t *patch cc_cleanup(cc_json_decref_p) = cc_patch_annotations(claim->base.meta.uid);
    cc_patch_annotation(patch, CC_KEY_CLAIMED_SET,
                        cc_arena_printf(&reconcile->arena, "%s/%s/%s", claim->status.set_name, ref.name, uid));
    return cc_kube_patch_cached(options->kube, options->claims, &ref, patch, NULL, err);
}

CC_YIELDS static int serve(struct op_claim_reconcile *reconcile, struct cc_err *err) {
    int rc = follow_set(reconcile, err);
    if (rc != 0 && !op_pool_is_refusal(err))
        return rc;
    if (rc != 0)
        op_claim_not_ready(reconcile, CC_CLAIM_BLOCKED, err->msg);
    if (rc != 0 || (!reconcile->set && cc_text_equal(reconcile->status.ready.reason, CC_CLAIM_BLOCKED)))
        reconcile->result->requeue = true;
    rc = write_status(reconcile, err);
    return rc != 0 ? rc : record_for_backups(reconcile, err);
}

CC_YIELDS static int run(struct op_claim_reconcile *reconcile, struct cc_err *err) {
    bool is_outdated, has_ended;
    int rc = op_claim_restart_limit(reconcile, &is_outdated, err);
    if (is_outdated)
        return rc;
    rc = op_claim_expire(reconcile, &has_ended, err);
    if (has_ended || *reconcile->claim->status.set_name)
        op_claim_leave_line(reconcile->controller, reconcile->notes);
    if (rc == 0 && !has_ended)
        rc = serve(reconcile, err);
    return rc != 0 ? rc : op_claim_delete_unwanted_sets(reconcile, err);
}

int op_claim_reconcile(void *ctx, const char *key, struct cc_reconcile_result *ret, struct cc_err *err) {
    struct op_pool *controller = ctx;
    struct op_claim_reconcile reconcile = {.controller = controller, .result = ret};
    const char *namespace, *name;
    int rc = 0;
    cc_object_key_split(key, &reconcile.arena, &namespace, &name);
    const struct cc_object *claim cc_cleanup(op_object_unref_p) =
        cc_cache_get(controller->options.claims, namespace, name);
    reconcile.notes = op_claim_notes_for(controller, key, claim);
    if (claim) {
        reconcile.claim = cc_cocoonclaim_of(claim);
        reconcile.status = reconcile.claim->status;
        reconcile.status.is_restricted = op_claim_restricts(reconcile.claim);
        rc = run(&reconcile, err);
    }
    rc = op_finish_reconcile(rc, ret, err);
    if (rc == 0)
        op_failures_clear(controller->claim_failures, key);
    else if (op_failures_note(controller->claim_failures, key, err))
        op_pool_event(controller, &cc_cocoonclaim_resource, claim, CC_EVENT_WARNING, OP_EVENT_RECONCILE_FAILED,
                      err->msg);
    cc_object_unref(reconcile.set);
    cc_arena_done(&reconcile.arena);
    return rc;
}
