/* `kubectl cocoon suspend`, `wake` and `migrate`: one patch of each set's spec, and when --wait is done. */
#include "app.h"

#include "aio/fiber.h"
#include "api/cocoonhibernation.h"
#include "api/cocoonset.h"
#include "api/node.h"
#include "apply.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster.h"
#include "meta/keys.h"
#include "meta/vm_name.h"
#include "meta/vm_spec.h"
#include "tree.h"

/* --- pods that a CocoonHibernation keeps hibernated --------------------------------------------------------------- */

static bool is_held(const struct cc_object_list *hibernations, const char *pod) {
    for (size_t i = 0; i < hibernations->count; i++) {
        const struct cc_cocoonhibernation *hibernation = cc_cocoonhibernation_of(hibernations->items[i]);
        if (cc_text_equal(hibernation->pod_name, pod) && cc_text_equal(hibernation->desire, "Hibernate") &&
            !cc_object_is_deleting(&hibernation->base.meta))
            return true;
    }
    return false;
}

/* Without the right to list, the result is empty: a user who may only patch sets can still use these commands. */
CC_YIELDS static int list_if_allowed(struct kc_app *app, const struct cc_kube_resource *resource, const char *selector,
                                     struct cc_object_list *ret, struct cc_err *err) {
    int rc = kc_list(app, resource, selector, ret, err);

    return rc == CC_DENIED ? 0 : rc;
}

static bool is_settled(const struct cc_pod *pod, const struct cc_object_list *hibernations) {
    struct cc_lifecycle lifecycle;

    cc_lifecycle_parse(&pod->base.meta.annotations, &lifecycle);
    if (cc_object_is_deleting(&pod->base.meta))
        return false;
    return cc_pod_is_ready(pod) ||
           (cc_text_equal(lifecycle.state, CC_STATE_HIBERNATED) && is_held(hibernations, pod->base.meta.name));
}

/* A set with a held pod never reaches Running. It is awake when each pod is ready or held. */
CC_YIELDS static int all_pods_are_settled(struct kc_app *app, const struct cc_cocoonset *set, bool *ret,
                                          struct cc_err *err) {
    struct cc_object_list hibernations cc_cleanup(cc_object_list_done) = {0};
    struct cc_object_list pods cc_cleanup(cc_object_list_done) = {0};
    const char *selector = cc_arena_printf(&app->arena, "%s=%s", CC_KEY_SET_NAME, set->base.meta.name);
    int64_t settled = 0;
    int rc = list_if_allowed(app, &cc_cocoonhibernation_resource, NULL, &hibernations, err);

    if (rc == 0 && hibernations.count > 0)
        rc = list_if_allowed(app, &cc_pod_resource, selector, &pods, err);
    for (size_t i = 0; i < pods.count; i++)
        settled += is_settled(cc_pod_of(pods.items[i]), &hibernations);
    *ret = settled == (int64_t)pods.count && settled == 1 + (int64_t)set->agent.replicas + (int64_t)set->toolbox_count;
    return rc;
}

/* --- waiting ------------------------------------------------------------------------------------------------------ */

/* A migration concerns only the main agent, so other pods that are hibernated or unschedulable do not delay it. */
CC_YIELDS static int main_has_arrived(struct kc_app *app, const struct cc_cocoonset *set, bool *ret,
                                      struct cc_err *err) {
    const struct cc_object *pod = NULL;
    int rc = kc_get(app, &cc_pod_resource, cc_agent_pod_name(set->base.meta.name, 0, &app->arena), &pod, err);

    *ret = rc == 0 && cc_text_equal(cc_pod_of(pod)->node_name, set->node_name) && !cc_object_is_deleting(&pod->meta) &&
           (cc_text_equal(set->status.phase, "Running") || cc_pod_is_ready(cc_pod_of(pod)));
    cc_object_unref(pod);
    return rc == CC_NOT_FOUND ? 0 : rc;
}

CC_YIELDS static int is_complete(const struct kc_change *change, const struct cc_cocoonset *set, bool *ret,
                                 struct cc_err *err) {
    struct kc_app *app = change->app;
    bool is_running = cc_text_equal(set->status.phase, "Running");
    bool is_scaling = cc_text_equal(set->status.phase, "Scaling");

    *ret = false;
    if (set->suspend)
        *ret = cc_text_equal(set->status.phase, "Suspended");
    else if (change->is_deferred)
        *ret = true;
    else if (app->arguments.command == KC_MIGRATE)
        return is_running || is_scaling ? main_has_arrived(app, set, ret, err) : 0;
    else if (is_scaling || cc_text_equal(set->status.phase, "Pending"))
        return all_pods_are_settled(app, set, ret, err);
    else
        *ret = is_running;
    return 0;
}

/* Only an edit that undoes ours ends the wait. Others, such as an autoscaler's, do not. */
static int check_still_wanted(const struct kc_change *change, const struct cc_cocoonset *set, struct cc_err *err) {
    const struct kc_arguments *arguments = &change->app->arguments;
    const char *field = NULL;

    if (cc_object_is_deleting(&set->base.meta))
        return cc_err_set(err, CC_INVALID, "stopped waiting: CocoonSet %s is being deleted", change->name);
    if (set->suspend != cc_json_bool(cc_json_member(change->object, "spec"), "suspend"))
        field = "suspend";
    if (arguments->command == KC_MIGRATE && !cc_text_equal(set->node_name, arguments->names[1]))
        field = "nodeName";
    if (field)
        return cc_err_set(err, CC_INVALID, "stopped waiting: another client changed spec.%s of CocoonSet %s", field,
                          change->name);
    return 0;
}

CC_YIELDS static void add_transfers(struct kc_change *change, struct kc_progress *progress) {
    struct cc_object_list pods cc_cleanup(cc_object_list_done) = {0};
    char *selector cc_cleanup(cc_free_p) = cc_xasprintf("%s=%s", CC_KEY_SET_NAME, change->name);
    struct cc_err err = {0};

    cc_ignore(kc_list(change->app, &cc_pod_resource, selector, &pods, &err), "the wait goes on without this detail");
    for (size_t i = 0; i < pods.count; i++)
        kc_progress_add_transfer(progress, cc_pod_of(pods.items[i]));
}

CC_YIELDS static int probe(void *ctx, struct kc_progress *ret, struct cc_err *err) {
    struct kc_change *change = (struct kc_change *)ctx;
    const struct cc_cocoonset *set = NULL;
    int rc = kc_get_set(change->app, change->name, &set, err);

    if (rc != 0)
        return rc;
    const struct cc_cocoonset_status *status = &set->status;
    bool is_seen = status->observed_generation >= change->generation;
    const char *why = is_seen ? kc_set_explanation(set) : "";
    snprintf(ret->text, sizeof ret->text, "%s: %s, %d/%d agents and %d/%d toolboxes ready%s%s", change->name,
             is_seen ? cc_text_or(status->phase, "Pending") : "waiting for the operator", status->ready_agents,
             status->desired_agents, status->ready_toolboxes, status->desired_toolboxes, *why ? ": " : "", why);
    ret->is_done = false;
    rc = check_still_wanted(change, set, err);
    if (rc == 0 && is_seen)
        rc = is_complete(change, set, &ret->is_done, err);
    if (rc == 0 && is_seen && !ret->is_done)
        add_transfers(change, ret);
    cc_object_unref(&set->base);
    return rc;
}

/* --- writing ------------------------------------------------------------------------------------------------------ */

CC_YIELDS static int patch_spec(struct kc_change *change, const char *field, json_t *take_value, struct cc_err *err) {
    struct cc_kube_ref ref = kc_ref(change->app, &cc_cocoonset_resource, change->name);
    json_t *patch cc_cleanup(cc_json_decref_p) = json_pack("{s:{s:o}}", "spec", field, take_value);

    return cc_kube_patch(&change->app->kube, &ref, CC_PATCH_MERGE, patch, &change->object, err);
}

CC_YIELDS static int write_suspend(struct kc_change *change, struct cc_err *err) {
    bool suspend = change->app->arguments.command == KC_SUSPEND;

    if (change->app->arguments.wait)
        change->result = suspend ? "suspended" : "woken";
    else
        change->result = suspend ? "is being suspended" : "is being woken";
    return patch_spec(change, "suspend", json_boolean(suspend), err);
}

int kc_suspend(struct kc_app *app, struct cc_err *err) {
    static const struct kc_change_kind kind = {
        .resource = &cc_cocoonset_resource, .type = KC_SET_TYPE, .write = write_suspend, .probe = probe};
    struct cc_object_list sets cc_cleanup(cc_object_list_done) = {0};
    struct cc_strlist names = {0};

    if (app->arguments.name_count > 0)
        return kc_apply(app, &kind, app->arguments.names, (size_t)app->arguments.name_count, err);
    int rc = kc_list(app, &cc_cocoonset_resource, app->arguments.selector, &sets, err);
    if (rc != 0)
        return rc;
    for (size_t i = 0; i < sets.count; i++)
        cc_strlist_add(&names, &app->arena, sets.items[i]->meta.name);
    if (names.count == 0)
        fprintf(app->progress, "No CocoonSets found in %s namespace.\n", app->namespace);
    return kc_apply(app, &kind, names.items, names.count, err);
}

/* A misspelt node would leave the main agent unschedulable. Users who may not read Nodes skip this check. */
CC_YIELDS static int check_node(struct kc_app *app, const char *node, struct cc_err *err) {
    struct cc_kube_ref ref = {.resource = &cc_node_resource, .name = node};
    int rc = cc_kube_get(&app->kube, &ref, NULL, err);

    return rc == CC_DENIED ? 0 : rc;
}

CC_YIELDS static int write_node(struct kc_change *change, struct cc_err *err) {
    struct kc_app *app = change->app;
    struct cc_object_list hibernations cc_cleanup(cc_object_list_done) = {0};
    int rc = check_node(app, app->arguments.names[1], err);

    if (rc == 0)
        rc = list_if_allowed(app, &cc_cocoonhibernation_resource, NULL, &hibernations, err);
    if (rc == 0)
        rc = patch_spec(change, "nodeName", json_string(app->arguments.names[1]), err);
    if (rc != 0)
        return rc;
    change->is_deferred = cc_json_bool(cc_json_member(change->object, "spec"), "suspend") ||
                          is_held(&hibernations, cc_agent_pod_name(change->name, 0, &app->arena));
    if (change->is_deferred)
        change->result = "moves when it is woken";
    else
        change->result = app->arguments.wait ? "migrated" : "is being migrated";
    return 0;
}

int kc_migrate(struct kc_app *app, struct cc_err *err) {
    static const struct kc_change_kind kind = {
        .resource = &cc_cocoonset_resource, .type = KC_SET_TYPE, .write = write_node, .probe = probe};

    return kc_apply(app, &kind, app->arguments.names, 1, err);
}
