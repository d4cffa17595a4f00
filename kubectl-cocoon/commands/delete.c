/* `kubectl cocoon delete`: deletes sandboxes or snapshots, waits until they are gone, and says what is left. */
#include "commands/commands.h"

#include "api/cocoonclaim.h"
#include "api/cocoonsnapshot.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster/apply.h"
#include "cluster/builds.h"
#include "cluster/cluster.h"
#include "commands/delete_remains.h"
#include "commands/delete_targets.h"
#include "meta/keys.h"

struct deletion {
    struct kc_targets targets;
    struct cc_object_list snapshots; /* of the namespace, from before */
};

static void deletion_done(struct deletion *deletion) {
    kc_targets_done(&deletion->targets);
    cc_object_list_done(&deletion->snapshots);
}

static const struct deletion *deletion_of(const struct kc_change *change) {
    return change->ctx;
}

static const struct kc_target *target_of(const struct kc_change *change) {
    return &deletion_of(change)->targets.items[change->index];
}

static const char *type_of(const struct cc_kube_resource *resource) {
    if (resource == &cc_cocoonsnapshot_resource)
        return KC_SNAPSHOT_TYPE;
    return resource == &cc_cocoonclaim_resource ? KC_CLAIM_TYPE : KC_SET_TYPE;
}

CC_YIELDS static int remove_build_name(struct kc_change *change, const struct cc_kube_ref *ref, struct cc_err *err) {
    const struct kc_target *target = target_of(change);
    json_t *patch cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:s, s:{s:n}}}", "metadata", "uid", target->uid, "labels", target->label);

    change->result = cc_arena_printf(&change->app->arena, "is no longer named %s, and stays under its other names",
                                     kc_build_name_of_key(target->label));
    return cc_kube_patch(&change->app->kube, ref, CC_PATCH_MERGE, patch, NULL, err);
}

CC_YIELDS static int write_deletion(struct kc_change *change, struct cc_err *err) {
    struct kc_app *app = change->app;
    const struct kc_target *target = target_of(change);
    struct cc_kube_ref ref = kc_ref(app, target->resource, target->name);

    if (!target->resource) {
        *err = target->error;
        return err->code;
    }
    change->type = type_of(target->resource);
    if (target->label)
        return remove_build_name(change, &ref, err);
    const char *losses = kc_remains_predict(app, target, &deletion_of(change)->snapshots);

    change->result = cc_arena_printf(
        &app->arena, "%s%s", app->arguments.wait || app->arguments.dry_run ? "deleted" : "is being deleted", losses);
    change->outcome =
        cc_arena_printf(&app->arena, "%s %s is still being deleted%s.", target->resource->kind, target->name, losses);
    /* The API server ignores dryRun in the query of a deletion that has a body. */
    if (app->arguments.dry_run)
        return 0;
    int rc = cc_kube_delete(&app->kube, &ref, &(struct cc_kube_delete_options){.uid = target->uid, .grace_s = -1}, err);

    /* Another client has deleted it, and may have created one with the same name. */
    return rc != 0 && cc_kube_is_superseded(err) ? 0 : rc;
}

/* Sets *ret if that very object exists, and leaves it alone otherwise. */
CC_YIELDS static int note_if_present(struct kc_app *app, const struct cc_kube_resource *resource, const char *name,
                                     const char *uid, bool *ret, struct cc_err *err) {
    struct cc_kube_ref ref = kc_ref(app, resource, name);
    json_t *object cc_cleanup(cc_json_decref_p) = NULL;
    int rc = cc_kube_get(&app->kube, &ref, &object, err);

    *ret |= rc == 0 && cc_text_equal(cc_json_text(cc_json_member(object, "metadata"), "uid"), uid);
    return rc == CC_NOT_FOUND ? 0 : rc;
}

CC_YIELDS static int note_pods(struct kc_app *app, const struct kc_target *target, bool *ret, struct cc_err *err) {
    struct cc_object_list pods cc_cleanup(cc_object_list_done) = {0};
    const char *selector = cc_arena_printf(&app->arena, "%s=%s", CC_KEY_SET_NAME, target->set_name);
    int rc = kc_list_if_allowed(app, &cc_pod_resource, selector, &pods, err);

    for (size_t i = 0; i < pods.count; i++)
        *ret |= kc_is_owned_by(pods.items[i], target->set_uid);
    return rc;
}

CC_YIELDS static int probe(void *ctx, struct kc_progress *ret, struct cc_err *err) {
    struct kc_change *change = (struct kc_change *)ctx;
    const struct kc_target *target = target_of(change);
    struct kc_app *app = change->app;
    bool remains = false;

    int rc = target->label ? 0 : note_if_present(app, target->resource, target->name, target->uid, &remains, err);

    if (rc == 0 && !remains && target->resource == &cc_cocoonclaim_resource && target->set_name)
        rc = note_if_present(app, &cc_cocoonset_resource, target->set_name, target->set_uid, &remains, err);
    if (rc == 0 && !remains && target->set_name)
        rc = note_pods(app, target, &remains, err);
    ret->is_done = rc == 0 && !remains;
    snprintf(ret->text, sizeof ret->text, "%s: Terminating", target->name);
    if (ret->is_done && target->set_name)
        change->result = cc_arena_printf(&app->arena, "deleted%s",
                                         kc_remains_describe(app, target, &deletion_of(change)->snapshots));
    return rc;
}

int kc_delete(struct kc_app *app, struct cc_err *err) {
    struct deletion deletion cc_cleanup(deletion_done) = {0};
    const struct kc_change_kind kind = {.write = write_deletion, .probe = probe, .ctx = &deletion};
    struct cc_strlist names = {0};
    bool has_set = false;
    int rc = kc_targets_find(app, &deletion.targets, err);

    for (size_t i = 0; i < deletion.targets.count; i++) {
        cc_strlist_add(&names, &app->arena, deletion.targets.items[i].name);
        has_set |= deletion.targets.items[i].set_name != NULL;
    }
    if (rc == 0 && has_set)
        rc = kc_list_if_allowed(app, &cc_cocoonsnapshot_resource, NULL, &deletion.snapshots, err);
    if (rc != 0)
        return rc;
    if (names.count == 0)
        fprintf(app->progress, "No %s found in %s namespace.\n",
                app->arguments.selected == KC_NAME_OF_OTHER ? "snapshots" : "sandboxes", app->namespace);
    return kc_apply(app, &kind, names.items, names.count, err);
}
