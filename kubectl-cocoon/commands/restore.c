/* `kubectl cocoon restore SET SNAPSHOT`: writes a new request to spec.restore. */
#include "commands/commands.h"

#include "base/json.h"
#include "base/text.h"
#include "cluster/apply.h"
#include "cluster/cluster.h"
#include "cluster/named_snapshot.h"
#include "cluster/restore_progress.h"
#include "commands/fork_source.h"
#include "commands/latest.h"
#include "kube/uuid.h"
#include "oci/reference.h"

static bool is_ours(const struct kc_change *change, struct cc_restore_request request) {
    return cc_text_equal(request.snapshot_name, change->app->arguments.names[1]) &&
           cc_text_equal(request.request_id, (const char *)change->ctx);
}

static const char *describe_result(struct kc_app *app, const struct cc_restore_status *status) {
    bool has_replaced = !cc_text_is_empty(status->replaced);

    return cc_arena_printf(&app->arena, "restored from %s%s%s", status->request.snapshot_name,
                           has_replaced ? "; the replaced state is CocoonSnapshot " : "",
                           has_replaced ? status->replaced : "");
}

CC_YIELDS static int probe(void *ctx, struct kc_progress *ret, struct cc_err *err) {
    struct kc_change *change = (struct kc_change *)ctx;
    const struct cc_cocoonset *set = NULL;
    int rc = kc_get_set(change->app, change->name, &set, err);

    if (rc != 0)
        return rc;
    const struct cc_restore_status *status = &set->restore_status;
    if (is_ours(change, set->restore))
        rc = kc_restore_progress(change, set, is_ours(change, status->request) ? status : NULL,
                                 "The rollback begins once that is fixed; to cancel it, remove spec.restore", ret, err);
    else
        rc = cc_err_set(err, CC_INVALID, "stopped waiting: another client changed spec.restore of CocoonSet %s",
                        change->name);
    if (rc == 0 && ret->is_done)
        change->result = describe_result(change->app, status);
    cc_object_unref(&set->base);
    return rc;
}

CC_YIELDS static int write_request(struct kc_change *change, struct cc_err *err) {
    struct kc_app *app = change->app;
    const char *snapshot = app->arguments.names[1];
    struct cc_kube_ref ref = kc_ref(app, &cc_cocoonset_resource, change->name);
    json_t *patch cc_cleanup(cc_json_decref_p) = json_pack("{s:{s:{s:s, s:s}}}", "spec", "restore", "snapshotName",
                                                           snapshot, "requestID", (const char *)change->ctx);
    int rc = kc_named_snapshot_check(app, snapshot, err);

    if (rc != 0)
        return rc;
    change->result = cc_arena_printf(&app->arena, "is being restored from %s", snapshot);
    change->outcome = cc_arena_printf(
        &app->arena,
        "CocoonSet %s is still being rolled back. Until its present state is saved, this cancels the rollback:\n"
        "  kubectl patch -n %s cocoonset %s --type=merge -p '{\"spec\":{\"restore\":null}}'\n"
        "After that, restore the newest snapshot of the kind `replaced` in `kubectl cocoon snapshots -n %s %s`.",
        change->name, app->namespace, change->name, app->namespace, change->name);
    return cc_kube_patch(&app->kube, &ref, CC_PATCH_MERGE, patch, &change->object, err);
}

CC_YIELDS static int roll_back(struct kc_app *app, struct cc_err *err) {
    char request_id[CC_UUID_BYTES];
    const struct kc_change_kind kind = {.resource = &cc_cocoonset_resource,
                                        .type = KC_SET_TYPE,
                                        .write = write_request,
                                        .probe = probe,
                                        .ctx = cc_uuid_random(app->loop, request_id)};

    return kc_apply(app, &kind, app->arguments.names, 1, err);
}

CC_YIELDS static bool is_absent(struct kc_app *app, const struct cc_kube_resource *resource, const char *name) {
    struct cc_kube_ref ref = kc_ref(app, resource, name);

    return cc_kube_get(&app->kube, &ref, NULL, &(struct cc_err){0}) == CC_NOT_FOUND;
}

int kc_restore(struct kc_app *app, struct cc_err *err) {
    const char **names = app->arguments.names;
    struct kc_fork_source source = {0};

    /* A user's snapshot may have that name. */
    if (cc_text_equal(names[1], CC_TAG_LATEST) && is_absent(app, &cc_cocoonsnapshot_resource, names[1]))
        names[1] = cc_arena_printf(&app->arena, "%s" KC_LATEST_SUFFIX, names[0]);
    const char *deleted = kc_latest_set_of(names[1], &app->arena);

    if (!deleted) {
        int rc = kc_named_snapshot_resolve(app, &names[1], err);

        return rc != 0 ? rc : roll_back(app, err);
    }
    if (cc_text_equal(deleted, names[0]) && is_absent(app, &cc_cocoonset_resource, deleted)) {
        names[0] = names[1];
        names[1] = deleted;
        return kc_fork(app, err);
    }
    int rc = kc_fork_source_open_latest(app, deleted, &source, err);
    bool is_requested = rc == 0;

    if (is_requested) {
        names[1] = cc_arena_strdup(&app->arena, source.snapshot.object->base.meta.name);
        rc = roll_back(app, err);
    }
    kc_fork_source_close(app, &source, is_requested && (rc != 0 || !app->arguments.wait));
    return rc;
}
