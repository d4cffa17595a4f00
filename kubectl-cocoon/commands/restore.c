/* `kubectl cocoon restore SET SNAPSHOT`: writes a new request to spec.restore. */
#include "commands/commands.h"

#include "base/json.h"
#include "base/text.h"
#include "cluster/apply.h"
#include "cluster/cluster.h"
#include "cluster/named_snapshot.h"
#include "cluster/restore_progress.h"
#include "kube/uuid.h"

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

int kc_restore(struct kc_app *app, struct cc_err *err) {
    char request_id[CC_UUID_BYTES];
    const struct kc_change_kind kind = {.resource = &cc_cocoonset_resource,
                                        .type = KC_SET_TYPE,
                                        .write = write_request,
                                        .probe = probe,
                                        .ctx = cc_uuid_random(app->loop, request_id)};

    return kc_apply(app, &kind, app->arguments.names, 1, err);
}
