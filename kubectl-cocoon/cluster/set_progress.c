#include "cluster/set_progress.h"

#include "api/cocoonhibernation.h"
#include "api/ready_condition.h"
#include "base/alloc.h"
#include "base/text.h"
#include "cluster/cluster.h"
#include "meta/keys.h"
#include "meta/vm_spec.h"
#include "view/tree.h"

bool kc_pod_is_held(const struct cc_object_list *hibernations, const char *pod) {
    for (size_t i = 0; i < hibernations->count; i++) {
        const struct cc_cocoonhibernation *hibernation = cc_cocoonhibernation_of(hibernations->items[i]);
        if (cc_text_equal(hibernation->pod_name, pod) && cc_text_equal(hibernation->desire, "Hibernate") &&
            !cc_object_is_deleting(&hibernation->base.meta))
            return true;
    }
    return false;
}

static bool is_settled(const struct cc_pod *pod, const struct cc_object_list *hibernations) {
    struct cc_lifecycle lifecycle;

    cc_lifecycle_parse(&pod->base.meta.annotations, &lifecycle);
    if (cc_object_is_deleting(&pod->base.meta))
        return false;
    return cc_pod_is_ready(pod) ||
           (cc_text_equal(lifecycle.state, CC_STATE_HIBERNATED) && kc_pod_is_held(hibernations, pod->base.meta.name));
}

/* A set with a held pod never reaches Running. It is awake when each pod is ready or held. */
CC_YIELDS static int all_pods_are_settled(struct kc_app *app, const struct cc_cocoonset *set, bool *ret,
                                          struct cc_err *err) {
    struct cc_object_list hibernations cc_cleanup(cc_object_list_done) = {0};
    struct cc_object_list pods cc_cleanup(cc_object_list_done) = {0};
    const char *selector = cc_arena_printf(&app->arena, "%s=%s", CC_KEY_SET_NAME, set->base.meta.name);
    int64_t settled = 0;
    int rc = kc_list_if_allowed(app, &cc_cocoonhibernation_resource, NULL, &hibernations, err);

    if (rc == 0 && hibernations.count > 0)
        rc = kc_list_if_allowed(app, &cc_pod_resource, selector, &pods, err);
    for (size_t i = 0; i < pods.count; i++)
        settled += is_settled(cc_pod_of(pods.items[i]), &hibernations);
    *ret = settled == (int64_t)pods.count && settled == 1 + (int64_t)set->agent.replicas + (int64_t)set->toolbox_count;
    return rc;
}

int kc_set_has_settled(struct kc_app *app, const struct cc_cocoonset *set, bool *ret, struct cc_err *err) {
    const struct cc_condition *failed =
        cc_condition_find(set->status.conditions, set->status.condition_count, CC_CONDITION_FAILED);
    const char *phase = set->status.phase;
    bool is_suspended = kc_set_stays_suspended(set);

    if (failed && cc_text_equal(failed->status, "True") && failed->observed_generation == set->base.meta.generation)
        return cc_err_set(err, CC_INVALID, "%s", failed->message);
    if (!is_suspended && (cc_text_equal(phase, "Scaling") || cc_text_equal(phase, "Pending")))
        return all_pods_are_settled(app, set, ret, err);
    *ret = cc_text_equal(phase, is_suspended ? "Suspended" : "Running");
    return 0;
}

void kc_progress_describe_set(struct kc_progress *progress, const struct cc_cocoonset *set, bool is_seen) {
    const struct cc_cocoonset_status *status = &set->status;
    const char *why = is_seen ? kc_set_explanation(set) : "";

    snprintf(progress->text, sizeof progress->text, "%s: %s, %d/%d agents and %d/%d toolboxes ready%s%s",
             set->base.meta.name, is_seen ? cc_text_or(status->phase, "Pending") : "waiting for the operator",
             status->ready_agents, status->desired_agents, status->ready_toolboxes, status->desired_toolboxes,
             *why ? ": " : "", why);
}

void kc_progress_add_transfers(struct kc_app *app, const char *set_name, struct kc_progress *progress) {
    if (!progress->is_slow)
        return;
    struct cc_object_list pods cc_cleanup(cc_object_list_done) = {0};
    char *selector cc_cleanup(cc_free_p) = cc_xasprintf("%s=%s", CC_KEY_SET_NAME, set_name);
    struct cc_err err = {0};

    cc_ignore(kc_list(app, &cc_pod_resource, selector, &pods, &err), "the wait goes on without this detail");
    for (size_t i = 0; i < pods.count; i++)
        kc_progress_add_transfer(progress, cc_pod_of(pods.items[i]));
}
