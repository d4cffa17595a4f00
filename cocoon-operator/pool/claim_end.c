#include "pool/claim_end.h"

#include "api/summary.h"
#include "api/time_limit.h"
#include "base/json.h"
#include "kube/cached_patch.h"
#include "pods/live.h"

#define RECHECK_LONGEST_MS 3600000 /* the clock may be set meanwhile */

/* Not set = never. */
static struct cc_wall expiry_of(const struct cc_cocoonclaim *claim) {
    return cc_summary_earlier_end(claim->shutdown_time, claim->status.deadline);
}

static bool has_expired(const struct cc_cocoonclaim *claim) {
    return cc_wall_is_set(expiry_of(claim)) && expiry_of(claim).ns <= cc_now_wall().ns;
}

int op_claim_restart_limit(struct op_claim_reconcile *reconcile, bool *ret_is_outdated, struct cc_err *err) {
    const struct op_pool_options *options = &reconcile->controller->options;
    const struct cc_cocoonclaim *claim = reconcile->claim;
    const struct cc_object_meta *meta = &claim->base.meta;
    const struct cc_time_limit limit = {claim->shutdown_time, claim->shutdown_duration_s};
    const struct cc_kube_ref ref = {&cc_cocoonclaim_resource, meta->namespace, meta->name, "status"};
    bool is_restored = *claim->recorded_set && !*claim->status.set_name;
    json_t *fields = is_restored ? cc_time_limits_restart(&limit, 1, meta->creation) : NULL;
    *ret_is_outdated = fields != NULL;
    if (!fields)
        return 0;
    json_t *patch cc_cleanup(cc_json_decref_p) = op_status_change(&claim->base, json_object(), fields);
    reconcile->result->requeue = true;
    return cc_kube_patch_cached(options->kube, options->claims, &ref, patch, NULL, err);
}

int op_claim_expire(struct op_claim_reconcile *reconcile, bool *ret_has_ended, struct cc_err *err) {
    const struct cc_cocoonclaim *claim = reconcile->claim;
    bool is_deleting = cc_object_is_deleting(&claim->base.meta), is_expired = has_expired(claim);
    int64_t left_ms = expiry_of(claim).ns / CC_NS_PER_MS - cc_now_wall().ns / CC_NS_PER_MS;
    char time[CC_RFC3339_BYTES];
    *ret_has_ended = is_deleting || is_expired;
    if (claim->has_unreadable_time)
        op_pool_event(reconcile->controller, &cc_cocoonclaim_resource, &claim->base, CC_EVENT_WARNING,
                      OP_EVENT_EXPIRY_IGNORED,
                      "spec.lifecycle.shutdownTime cannot be read; write a time such as 2030-01-31T18:00:00Z");
    if (!is_expired && cc_wall_is_set(expiry_of(claim)))
        op_requeue_at(reconcile->result,
                      cc_mono_add_ms(cc_now_mono(), left_ms < RECHECK_LONGEST_MS ? left_ms : RECHECK_LONGEST_MS));
    if (!is_expired || is_deleting)
        return 0;
    int rc = op_delete_version(reconcile->controller, &cc_cocoonclaim_resource, &claim->base, err);
    if (rc == 0)
        op_pool_event(reconcile->controller, &cc_cocoonclaim_resource, &claim->base, CC_EVENT_NORMAL,
                      OP_EVENT_CLAIM_EXPIRED,
                      cc_arena_printf(&reconcile->arena, "the claim expired at %s and is deleted",
                                      cc_rfc3339_seconds(expiry_of(claim), time)));
    return rc;
}

static bool is_unwanted(const struct cc_cocoonclaim *claim, const struct cc_object *set) {
    const struct cc_object_meta *meta = &claim->base.meta;
    return op_is_surplus(claim, set) || (op_is_owned_by(set, claim) && has_expired(claim) &&
                                         cc_object_is_deleting(meta) && !cc_strlist_has(&meta->finalizers, "orphan"));
}

int op_claim_delete_unwanted_sets(struct op_claim_reconcile *reconcile, struct cc_err *err) {
    const struct cc_kube_ref ref = op_ref_of(&cc_cocoonclaim_resource, &reconcile->claim->base);
    struct cc_object_list sets cc_cleanup(cc_object_list_done);
    int rc = 0;
    op_pool_sets_of(reconcile->controller, &reconcile->claim->base, &sets);
    for (size_t i = 0; i < sets.count && rc == 0; i++) {
        const struct cc_object *live cc_cleanup(op_object_unref_p) = NULL;
        if (is_unwanted(reconcile->claim, sets.items[i]))
            rc = op_read_live(reconcile->controller->options.kube, &ref, &live, err);
        if (live && is_unwanted(cc_cocoonclaim_of(live), sets.items[i]))
            rc = op_delete_version(reconcile->controller, &cc_cocoonset_resource, sets.items[i], err);
    }
    return rc;
}
