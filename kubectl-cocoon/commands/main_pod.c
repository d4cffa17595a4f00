#include "commands/main_pod.h"

#include "aio/fiber.h"
#include "api/cocoonhibernation.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster/cluster.h"
#include "cluster/set_edits.h"
#include "cluster/set_progress.h"
#include "meta/keys.h"
#include "meta/program.h"
#include "meta/vm_name.h"
#include "view/tree.h"

CC_YIELDS static int get_sandbox(struct kc_app *app, const char *name, const struct cc_cocoonset **ret,
                                 struct cc_err *err) {
    int rc = kc_get_set(app, name, ret, err);

    if (rc == CC_NOT_FOUND)
        return cc_err_set(err, CC_NOT_FOUND,
                          "sandbox %s does not exist in namespace %s; `kubectl cocoon list` shows those that do", name,
                          app->namespace);
    return rc;
}

CC_YIELDS static int guest_runs(struct kc_app *app, const char *name, bool *ret, struct cc_err *err) {
    const struct cc_object *pod = NULL;
    int rc = kc_get(app, &cc_pod_resource, name, &pod, err);

    *ret = rc == 0 && !cc_object_is_deleting(&pod->meta) && cc_pod_guest_is_ready(cc_pod_of(pod));
    cc_object_unref(pod);
    return rc == CC_NOT_FOUND ? 0 : rc;
}

CC_YIELDS static int check_not_held(struct kc_app *app, const char *pod, struct cc_err *err) {
    struct cc_object_list hibernations cc_cleanup(cc_object_list_done) = {0};
    int rc = kc_list_if_allowed(app, &cc_cocoonhibernation_resource, NULL, &hibernations, err);

    if (rc == 0 && kc_pod_is_held(&hibernations, pod))
        return cc_err_set(
            err, CC_INVALID,
            "a CocoonHibernation holds pod %s; to resume it, run `kubectl cocoon hibernate --wake -n %s %s`", pod,
            app->namespace, pod);
    return rc;
}

/* A pod is still Ready when its node begins to hibernate it, so the set's phase counts too. */
static bool is_awake(const struct kc_change *change, const struct cc_cocoonset *set) {
    const char *phase = set->status.phase;

    return set->status.observed_generation >= change->generation && (!change->object || kc_wake_is_observed(set)) &&
           !kc_set_stays_suspended(set) && !cc_text_equal(phase, "Suspending") && !cc_text_equal(phase, "Suspended");
}

CC_YIELDS static int inspect(struct kc_change *change, const struct cc_cocoonset *set, struct kc_progress *ret,
                             struct cc_err *err) {
    struct kc_app *app = change->app;
    const char *pod = cc_agent_pod_name(change->name, 0, &app->arena);

    kc_progress_describe_set(ret, set, set->status.observed_generation >= change->generation);
    ret->is_done = false;
    if (cc_object_is_deleting(&set->base.meta))
        return cc_err_set(err, CC_INVALID, "CocoonSet %s is being deleted", change->name);
    if (change->object && set->suspend)
        return cc_err_set(err, CC_INVALID, "stopped waiting: another client changed spec.suspend of CocoonSet %s",
                          change->name);
    if (!change->object && kc_set_stays_suspended(set)) {
        int rc = kc_write_wake(change, err);

        change->generation = cc_json_int(cc_json_member(change->object, "metadata"), "generation", 0);
        snprintf(ret->text, sizeof ret->text, "%s: waking it", change->name);
        return rc;
    }
    if (!is_awake(change, set))
        return kc_check_not_expired(set, err);
    int rc = guest_runs(app, pod, &ret->is_done, err);

    if (rc != 0 || ret->is_done || !ret->is_slow)
        return rc;
    kc_progress_add_transfers(app, change->name, ret);
    return check_not_held(app, pod, err);
}

CC_YIELDS static int probe(void *ctx, struct kc_progress *ret, struct cc_err *err) {
    struct kc_change *change = (struct kc_change *)ctx;
    const struct cc_cocoonset *set = NULL;

    int rc = get_sandbox(change->app, change->name, &set, err);

    if (rc != 0)
        return rc;
    rc = inspect(change, set, ret, err);
    cc_object_unref(&set->base);
    return rc;
}

int kc_main_pod_await(struct kc_app *app, const char *set_name, struct cc_err *err) {
    struct kc_change change = {.app = app, .name = set_name};
    struct kc_progress progress = {0};
    int rc = probe(&change, &progress, err);

    if (rc == 0 && !progress.is_done)
        rc = kc_wait(app, cc_now_mono(), probe, &change, err);
    if (change.object && (rc == CC_CANCELED || rc == CC_TIMEOUT))
        fprintf(app->progress,
                "CocoonSet %s is still being woken. To undo that, run `kubectl cocoon suspend -n %s %s`.\n", set_name,
                app->namespace, set_name);
    json_decref(change.object);
    return rc;
}

int kc_main_pod_check_awake(struct kc_app *app, const char *set_name, struct cc_err *err) {
    const struct cc_cocoonset *set = NULL;
    int rc = get_sandbox(app, set_name, &set, err);

    if (rc != 0)
        return rc;
    if (kc_set_stays_suspended(set))
        rc = cc_err_set(err, CC_INVALID,
                        "CocoonSet %s is suspended, and its log is in its guest; run `kubectl cocoon wake -n %s %s`",
                        set_name, app->namespace, set_name);
    cc_object_unref(&set->base);
    return rc;
}

int kc_main_pod_check_forward(struct kc_app *app, const char *pod, struct cc_err *err) {
    static const struct cc_kube_resource reviews = {.api_version = "authorization.k8s.io/v1",
                                                    .kind = "SelfSubjectAccessReview",
                                                    .plural = "selfsubjectaccessreviews"};
    json_t *review cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s, s:s, s:{s:{s:s, s:s, s:s, s:s, s:s}}}", "apiVersion", reviews.api_version, "kind",
                  reviews.kind, "spec", "resourceAttributes", "verb", "get", "resource", "pods", "subresource",
                  "portforward", "namespace", app->namespace, "name", pod);
    json_t *response cc_cleanup(cc_json_decref_p) = NULL;
    int rc = cc_kube_create(&app->kube, &(struct cc_kube_ref){.resource = &reviews}, review, &response, err);

    if (rc == 0 && !cc_json_bool(cc_json_member(response, "status"), "allowed"))
        return cc_err_set(err, CC_DENIED,
                          "you may not forward ports of pod %s; that needs the role `edit`, or `get` and `create` on "
                          "pods/portforward",
                          pod);
    return rc;
}

int kc_main_pod_await_first(struct kc_app *app, const char *set_name, struct kc_main_pod *ret, struct cc_err *err) {
    const struct cc_cocoonset *set = NULL;
    int rc = get_sandbox(app, set_name, &set, err);

    if (rc != 0)
        return rc;
    *ret = (struct kc_main_pod){.set_name = set_name,
                                .set_uid = cc_arena_strdup(&app->arena, set->base.meta.uid),
                                .pod = cc_agent_pod_name(set_name, 0, &app->arena)};
    cc_object_unref(&set->base);
    return kc_main_pod_await(app, set_name, err);
}

CC_YIELDS static int check_again(struct kc_app *app, const struct kc_main_pod *sandbox, bool *ret_runs,
                                 struct cc_err *err) {
    const struct cc_cocoonset *set = NULL;
    int rc = get_sandbox(app, sandbox->set_name, &set, err);

    if (rc != 0)
        return rc;
    if (!cc_text_equal(set->base.meta.uid, sandbox->set_uid))
        rc = cc_err_set(err, CC_NOT_FOUND, "sandbox %s was deleted, and another one has its name", sandbox->set_name);
    else if (set->suspend)
        rc = cc_err_set(err, CC_INVALID, "CocoonSet %s is suspended; run `kubectl cocoon wake -n %s %s`",
                        sandbox->set_name, app->namespace, sandbox->set_name);
    else if (is_awake(&(struct kc_change){0}, set))
        rc = guest_runs(app, sandbox->pod, ret_runs, err);
    cc_object_unref(&set->base);
    return rc;
}

int kc_main_pod_await_again(struct kc_app *app, struct kc_main_pod *sandbox, struct cc_err *err) {
    bool runs = false;
    int rc = check_again(app, sandbox, &runs, err);

    if (rc != 0 || runs || (rc = cc_mutex_lock(&sandbox->waiting, err)) != 0)
        return rc;
    rc = check_again(app, sandbox, &runs, err);
    if (rc == 0 && !runs)
        rc = kc_main_pod_await(app, sandbox->set_name, err);
    cc_mutex_unlock(&sandbox->waiting);
    return rc;
}
