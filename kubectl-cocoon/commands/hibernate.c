/* `kubectl cocoon hibernate POD... [--wake]`: creates the pod's CocoonHibernation, or changes its desire. */
#include "commands/commands.h"

#include "aio/fiber.h"
#include "api/cocoonhibernation.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster/apply.h"
#include "cluster/cluster.h"
#include "cluster/set_names.h"

CC_YIELDS static int probe(void *ctx, struct kc_progress *ret, struct cc_err *err) {
    struct kc_change *change = (struct kc_change *)ctx;
    bool wake = change->app->arguments.wake;
    const struct cc_object *object = NULL;
    int rc = kc_get(change->app, &cc_cocoonhibernation_resource, change->name, &object, err);

    if (rc != 0)
        return rc;
    const struct cc_cocoonhibernation *hibernation = cc_cocoonhibernation_of(object);
    const struct cc_condition *ready =
        cc_condition_find(hibernation->conditions, hibernation->condition_count, "Ready");
    bool is_seen = hibernation->observed_generation >= change->generation;
    /* The condition says at once what it waits for; phase and observedGeneration change only when it starts. */
    bool is_answered = is_seen || (ready && ready->observed_generation >= change->generation);
    const char *why = is_answered && ready && !cc_text_equal(ready->message, hibernation->phase) ? ready->message : "";
    snprintf(ret->text, sizeof ret->text, "%s: %s%s%s", change->name,
             is_answered ? cc_text_or(hibernation->phase, "Pending") : "waiting for the operator", *why ? ", " : "",
             why);
    ret->is_done = is_seen && cc_text_equal(hibernation->phase, wake ? "Active" : "Hibernated");
    if (!cc_text_equal(hibernation->desire, wake ? "Wake" : "Hibernate"))
        rc = cc_err_set(err, CC_INVALID, "stopped waiting: another client changed spec.desire of CocoonHibernation %s",
                        change->name);
    const struct cc_object *pod = NULL;
    struct cc_err ignored = {0};
    if (rc == 0 && is_seen && !ret->is_done &&
        kc_get(change->app, &cc_pod_resource, hibernation->pod_name, &pod, &ignored) == 0)
        kc_progress_add_transfer(ret, cc_pod_of(pod));
    cc_object_unref(pod);
    cc_object_unref(object);
    return rc;
}

/* The name of the pod's CocoonHibernation, "" when it has none. CONFLICT when that is being deleted, because a new
 * desire would be deleted with it. */
CC_YIELDS static int find(struct kc_app *app, const char *pod, const char **ret, struct cc_err *err) {
    struct cc_object_list list = {0};
    const char *going = NULL;
    int rc = kc_list(app, &cc_cocoonhibernation_resource, NULL, &list, err);

    *ret = "";
    for (size_t i = 0; rc == 0 && i < list.count; i++) {
        const struct cc_object_meta *meta = &list.items[i]->meta;
        if (cc_text_equal(cc_cocoonhibernation_of(list.items[i])->pod_name, pod))
            *(cc_object_is_deleting(meta) ? &going : ret) = cc_arena_strdup(&app->arena, meta->name);
    }
    cc_object_list_done(&list);
    if (rc == 0 && going && !**ret)
        rc = cc_err_set(err, CC_CONFLICT, "CocoonHibernation %s is being deleted: try again when it is gone", going);
    return rc;
}

CC_YIELDS static int create(struct kc_app *app, const char *pod, const char *desire, json_t **ret, struct cc_err *err) {
    struct cc_kube_ref pod_ref = kc_ref(app, &cc_pod_resource, pod);
    struct cc_kube_ref ref = kc_ref(app, &cc_cocoonhibernation_resource, pod);
    json_t *object cc_cleanup(cc_json_decref_p) = json_pack(
        "{s:s, s:s, s:{s:s}, s:{s:{s:s}, s:s}}", "apiVersion", cc_cocoonhibernation_resource.api_version, "kind",
        cc_cocoonhibernation_resource.kind, "metadata", "name", pod, "spec", "podRef", "name", pod, "desire", desire);
    /* A misspelt name would wait for its pod for ever. */
    int rc = cc_kube_get(&app->kube, &pod_ref, NULL, err);

    if (rc == CC_NOT_FOUND)
        kc_hint_at_set(app, pod);
    return rc ? rc : cc_kube_create(&app->kube, &ref, object, ret, err);
}

CC_YIELDS static int flip(struct kc_app *app, const char *name, const char *desire, json_t **ret, struct cc_err *err) {
    struct cc_kube_ref ref = kc_ref(app, &cc_cocoonhibernation_resource, name);
    json_t *patch cc_cleanup(cc_json_decref_p) = json_pack("{s:{s:s}}", "spec", "desire", desire);

    return cc_kube_patch(&app->kube, &ref, CC_PATCH_MERGE, patch, ret, err);
}

CC_YIELDS static int write_desire(struct kc_change *change, struct cc_err *err) {
    struct kc_app *app = change->app;
    bool wake = app->arguments.wake;
    const char *desire = wake ? "Wake" : "Hibernate";
    const char *existing = "";
    int rc = find(app, change->name, &existing, err);

    if (rc != 0)
        return rc;
    if (app->arguments.wait)
        change->result = wake ? "woken" : "hibernated";
    else
        change->result = wake ? "is being woken" : "is being hibernated";
    change->outcome = cc_arena_printf(
        &app->arena, "Pod %s is still being %s. To undo that, run `kubectl cocoon hibernate -n %s %s%s`.", change->name,
        wake ? "woken" : "hibernated", app->namespace, change->name, wake ? "" : " --wake");
    if (!*existing)
        return create(app, change->name, desire, &change->object, err);
    change->name = existing;
    return flip(app, existing, desire, &change->object, err);
}

int kc_hibernate(struct kc_app *app, struct cc_err *err) {
    static const struct kc_change_kind kind = {.resource = &cc_cocoonhibernation_resource,
                                               .type = "cocoonhibernation.cocoonset.cocoonstack.io",
                                               .write = write_desire,
                                               .probe = probe};

    return kc_apply(app, &kind, app->arguments.names, (size_t)app->arguments.name_count, err);
}
