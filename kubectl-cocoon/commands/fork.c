/* `kubectl cocoon fork SNAPSHOT NEWSET...`: creates sets with spec.fromSnapshot. */
#include "commands/commands.h"

#include "base/json.h"
#include "base/text.h"
#include "cluster/apply.h"
#include "cluster/cluster.h"
#include "cluster/named_snapshot.h"
#include "cluster/restore_progress.h"
#include "commands/fork_spec.h"

struct origin {
    struct kc_named_snapshot snapshot;
    json_t *spec; /* of the snapshot's set */
};

static void origin_done(struct origin *origin) {
    kc_named_snapshot_done(&origin->snapshot);
    json_decref(origin->spec);
}

/* New reference, or NULL when it is no spec of a set. */
static json_t *usable_spec(json_t *spec) {
    return json_is_object(cc_json_member(spec, "agent")) ? json_incref(spec) : NULL;
}

CC_YIELDS static int find_spec(struct kc_app *app, struct origin *origin, struct cc_err *err) {
    const struct cc_cocoonsnapshot *snapshot = origin->snapshot.object;
    const char *name = snapshot->base.meta.name, *set_name = snapshot->status.set_name;
    struct cc_kube_ref ref = kc_ref(app, &cc_cocoonset_resource, set_name);
    json_t *set cc_cleanup(cc_json_decref_p) = NULL;
    bool has_set = cc_name_is_dns1123_subdomain(set_name);

    if (snapshot->status.member_count == 0)
        return cc_err_set(err, CC_UNAVAILABLE,
                          "cannot fork CocoonSnapshot %s: its capture has not begun (%s); wait for it with "
                          "`kubectl wait --for=condition=Ready -n %s cocoonsnapshot/%s`",
                          name, cc_text_or(cc_cocoonsnapshot_message(snapshot), "waiting for the operator"),
                          app->namespace, name);
    origin->spec = usable_spec(cc_json_path(origin->snapshot.json, "status", "setSpec", NULL));
    if (origin->spec)
        return 0;
    int rc = has_set ? cc_kube_get(&app->kube, &ref, &set, err) : 0;
    if (rc != 0 && rc != CC_NOT_FOUND)
        return rc;
    origin->spec = usable_spec(cc_json_member(set, "spec"));
    if (origin->spec)
        return 0;
    return cc_err_set(
        err, CC_NOT_FOUND,
        "cannot fork CocoonSnapshot %s: it has no status.setSpec, and %s; write a CocoonSet with "
        "spec.fromSnapshot: %s and the image, os and backend of the snapshot's status.members",
        name, has_set ? cc_arena_printf(&app->arena, "CocoonSet %s is gone", set_name) : "its pod had no set", name);
}

CC_YIELDS static int probe(void *ctx, struct kc_progress *ret, struct cc_err *err) {
    struct kc_change *change = (struct kc_change *)ctx;
    const char *snapshot = change->app->arguments.names[0];
    const struct cc_cocoonset *set = NULL;
    int rc = kc_get_set(change->app, change->name, &set, err);

    if (rc != 0)
        return rc;
    const struct cc_restore_status *status = &set->origin_status;
    if (cc_text_equal(set->from_snapshot, snapshot))
        rc = kc_restore_progress(change, set, cc_text_equal(status->request.snapshot_name, snapshot) ? status : NULL,
                                 "The set starts once that is fixed; to give up, delete it", ret, err);
    else
        rc = cc_err_set(err, CC_INVALID, "stopped waiting: another client changed spec.fromSnapshot of CocoonSet %s",
                        change->name);
    cc_object_unref(&set->base);
    return rc;
}

CC_YIELDS static int create(struct kc_change *change, struct cc_err *err) {
    struct kc_app *app = change->app;
    const struct origin *origin = (const struct origin *)change->ctx;
    struct cc_kube_ref ref = kc_ref(app, &cc_cocoonset_resource, change->name);
    json_t *object cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s, s:s, s:{s:s}, s:o}", "apiVersion", ref.resource->api_version, "kind", ref.resource->kind,
                  "metadata", "name", change->name, "spec",
                  kc_fork_spec(origin->spec, origin->snapshot.object, change->name, app->arguments.node));
    int rc = cc_kube_create(&app->kube, &ref, object, &change->object, err);

    if (rc == CC_EXISTS)
        return cc_err_set(
            err, CC_EXISTS,
            "CocoonSet %s already exists; give another name, or roll it back with `kubectl cocoon restore`",
            change->name);
    if (rc == 0 && !cc_json_path(change->object, "spec", "fromSnapshot", NULL))
        return cc_err_set(
            err, CC_UNSUPPORTED,
            "the API server dropped spec.fromSnapshot of CocoonSet %s, because the CRD is older than this "
            "plugin; delete that set, which boots new guests, and run `kubectl cocoon doctor`",
            change->name);
    change->result = cc_arena_printf(&app->arena, "%s from %s", app->arguments.wait ? "started" : "created",
                                     app->arguments.names[0]);
    return rc;
}

int kc_fork(struct kc_app *app, struct cc_err *err) {
    const struct kc_arguments *arguments = &app->arguments;
    struct origin origin cc_cleanup(origin_done) = {0};
    const struct kc_change_kind kind = {
        .resource = &cc_cocoonset_resource, .type = KC_SET_TYPE, .write = create, .probe = probe, .ctx = &origin};
    int rc = kc_named_snapshot_get(app, arguments->names[0], &origin.snapshot, err);

    if (rc == 0)
        rc = find_spec(app, &origin, err);
    if (rc == 0 && arguments->node)
        rc = kc_check_node(app, arguments->node, err);
    return rc != 0 ? rc : kc_apply(app, &kind, arguments->names + 1, (size_t)arguments->name_count - 1, err);
}
