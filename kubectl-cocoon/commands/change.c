/* `kubectl cocoon suspend`, `wake` and `migrate`: one patch of each set, and the wait for it. */
#include "commands/commands.h"

#include "aio/fiber.h"
#include "api/cocoonhibernation.h"
#include "api/cocoonset.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster/apply.h"
#include "cluster/cluster.h"
#include "cluster/set_edits.h"
#include "cluster/set_progress.h"
#include "meta/keys.h"
#include "meta/program.h"
#include "meta/vm_name.h"
#include "meta/vm_spec.h"

/* --- waiting ------------------------------------------------------------------------------------------------------ */

/* A migration concerns only the main agent, so other pods that are hibernated or unschedulable do not delay it. */
CC_YIELDS static int main_has_arrived(struct kc_app *app, const struct cc_cocoonset *set, bool *ret,
                                      struct cc_err *err) {
    const struct cc_object *pod = NULL;
    int rc = kc_get(app, &cc_pod_resource, cc_agent_pod_name(set->base.meta.name, 0, &app->arena), &pod, err);

    *ret = rc == 0 && cc_text_equal(cc_pod_of(pod)->node_name, set->node_name) && !cc_object_is_deleting(&pod->meta) &&
           (cc_text_equal(set->status.phase, "Running") || cc_pod_guest_is_ready(cc_pod_of(pod)));
    cc_object_unref(pod);
    return rc == CC_NOT_FOUND ? 0 : rc;
}

CC_YIELDS static int is_complete(const struct kc_change *change, const struct cc_cocoonset *set, bool *ret,
                                 struct cc_err *err) {
    struct kc_app *app = change->app;
    bool is_running = cc_text_equal(set->status.phase, "Running");
    bool is_scaling = cc_text_equal(set->status.phase, "Scaling");

    if (set->suspend || app->arguments.command != KC_MIGRATE)
        return kc_set_has_settled(app, set, ret, err);
    *ret = change->is_deferred;
    return !change->is_deferred && (is_running || is_scaling) ? main_has_arrived(app, set, ret, err) : 0;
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
    return arguments->command == KC_WAKE ? kc_check_not_expired(set, err) : 0;
}

CC_YIELDS static int probe(void *ctx, struct kc_progress *ret, struct cc_err *err) {
    struct kc_change *change = (struct kc_change *)ctx;
    const struct cc_cocoonset *set = NULL;
    int rc = kc_get_set(change->app, change->name, &set, err);

    if (rc != 0)
        return rc;
    bool is_seen = set->status.observed_generation >= change->generation &&
                   (change->app->arguments.command != KC_WAKE || kc_wake_is_observed(set));
    kc_progress_describe_set(ret, set, is_seen);
    ret->is_done = false;
    rc = check_still_wanted(change, set, err);
    if (rc == 0 && is_seen)
        rc = is_complete(change, set, &ret->is_done, err);
    if (rc == 0 && is_seen && !ret->is_done)
        kc_progress_add_transfers(change->app, change->name, ret);
    cc_object_unref(&set->base);
    return rc;
}

/* --- writing ------------------------------------------------------------------------------------------------------ */

CC_YIELDS static int write_suspend(struct kc_change *change, struct cc_err *err) {
    bool suspend = change->app->arguments.command == KC_SUSPEND;

    if (change->app->arguments.wait)
        change->result = suspend ? "suspended" : "woken";
    else
        change->result = suspend ? "is being suspended" : "is being woken";
    change->outcome = cc_arena_printf(&change->app->arena,
                                      "CocoonSet %s is still being %s. To undo that, run `kubectl cocoon %s -n %s %s`.",
                                      change->name, suspend ? "suspended" : "woken", suspend ? "wake" : "suspend",
                                      change->app->namespace, change->name);
    return suspend ? kc_patch_spec(change, "suspend", json_true(), err) : kc_write_wake(change, err);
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
    for (size_t i = 0; i < sets.count; i++) {
        const struct cc_owner_reference *owner = cc_object_controller(&sets.items[i]->meta);
        if (!owner || !cc_text_equal(owner->kind, "CocoonPool")) /* an unclaimed set cannot be edited */
            cc_strlist_add(&names, &app->arena, sets.items[i]->meta.name);
    }
    if (names.count == 0)
        fprintf(app->progress, "No CocoonSets found in %s namespace.\n", app->namespace);
    return kc_apply(app, &kind, names.items, names.count, err);
}

/* In the arena. A placeholder if the node is unknown. */
CC_YIELDS static const char *node_of_main(struct kc_app *app, const char *set) {
    const struct cc_object *pod = NULL;
    int rc = kc_get(app, &cc_pod_resource, cc_agent_pod_name(set, 0, &app->arena), &pod, &(struct cc_err){0});
    const char *node = cc_arena_strdup(&app->arena, cc_text_or(rc == 0 ? cc_pod_of(pod)->node_name : NULL, "NODE"));

    cc_object_unref(pod);
    return node;
}

CC_YIELDS static int write_node(struct kc_change *change, struct cc_err *err) {
    struct kc_app *app = change->app;
    struct cc_object_list hibernations cc_cleanup(cc_object_list_done) = {0};
    int rc = kc_check_node(app, app->arguments.names[1], err);

    if (rc == 0)
        rc = kc_list_if_allowed(app, &cc_cocoonhibernation_resource, NULL, &hibernations, err);
    if (rc != 0)
        return rc;
    change->outcome = cc_arena_printf(
        &app->arena, "CocoonSet %s is still being migrated. To move it back, run `kubectl cocoon migrate -n %s %s %s`.",
        change->name, app->namespace, change->name, node_of_main(app, change->name));
    rc = kc_patch_spec(change, "nodeName", json_string(app->arguments.names[1]), err);
    if (rc != 0)
        return rc;
    change->is_deferred = cc_json_bool(cc_json_member(change->object, "spec"), "suspend") ||
                          !cc_text_is_empty(cc_json_text(cc_json_member(change->object, "status"), "suspendReason")) ||
                          kc_pod_is_held(&hibernations, cc_agent_pod_name(change->name, 0, &app->arena));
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
