#include "cluster/set_edits.h"

#include <inttypes.h>

#include "aio/fiber.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster/cluster.h"
#include "meta/keys.h"

/* The status counts too, because the operator's clock may be ahead of this one. */
int kc_check_not_expired(const struct cc_cocoonset *set, struct cc_err *err) {
    bool is_reported = cc_text_equal(set->activity.suspend_reason, CC_SUSPEND_EXPIRED) &&
                       set->status.observed_generation >= set->base.meta.generation;
    char time[CC_RFC3339_BYTES];

    /* It may come from a backup, and the operator is then about to start its limit again. */
    if (set->status.observed_generation == 0 &&
        (set->expiry.duration_s > 0 || set->expiry.time.ns == set->fork.deadline.ns))
        return 0;
    if (!cc_wall_is_set(set->expiry.time) || (!is_reported && set->expiry.time.ns > cc_now_wall().ns))
        return 0;
    return cc_err_set(err, CC_INVALID,
                      "CocoonSet %s expired at %s: to resume it, move or remove spec.lifecycle.shutdownTime",
                      set->base.meta.name, cc_rfc3339_seconds(set->expiry.time, time));
}

CC_YIELDS static int patch_set(struct kc_change *change, json_t *take_patch, struct cc_err *err) {
    struct cc_kube_ref ref = kc_ref(change->app, &cc_cocoonset_resource, change->name);
    json_t *patch cc_cleanup(cc_json_decref_p) = take_patch;

    return cc_kube_patch(&change->app->kube, &ref, CC_PATCH_MERGE, patch, &change->object, err);
}

int kc_patch_spec(struct kc_change *change, const char *field, json_t *take_value, struct cc_err *err) {
    return patch_set(change, json_pack("{s:{s:o}}", "spec", field, take_value), err);
}

/* New reference. Also for a set that still runs, because the operator may be about to suspend it. */
static json_t *wake_request_patch(const struct cc_cocoonset *set, struct cc_arena *arena) {
    json_t *patch = json_pack("{s:{s:{s:s}}}", "metadata", "annotations", CC_KEY_WAKE_REQUEST,
                              cc_arena_printf(arena, "kubectl-%016" PRIx64, cc_random()));

    if (set->suspend)
        cc_json_set_new(patch, "spec", json_pack("{s:b}", "suspend", false));
    return patch;
}

int kc_write_wake(struct kc_change *change, struct cc_err *err) {
    const struct cc_cocoonset *set = NULL;
    int rc = kc_get_set(change->app, change->name, &set, err);

    /* The right to patch is enough for a set without spec.idle. */
    if (rc == CC_DENIED) {
        *err = (struct cc_err){0};
        return kc_patch_spec(change, "suspend", json_false(), err);
    }
    if (rc != 0)
        return rc;
    rc = kc_check_not_expired(set, err);
    if (rc == 0 && set->idle.suspend_after_s > 0)
        rc = patch_set(change, wake_request_patch(set, &change->app->arena), err);
    else if (rc == 0)
        rc = kc_patch_spec(change, "suspend", json_false(), err);
    cc_object_unref(&set->base);
    return rc;
}

bool kc_wake_is_observed(const struct cc_cocoonset *set) {
    const char *request = cc_strmap_text(&set->base.meta.annotations, CC_KEY_WAKE_REQUEST);

    return set->idle.suspend_after_s <= 0 || cc_text_is_empty(request) ||
           cc_text_equal(request, set->activity.wake_request);
}
