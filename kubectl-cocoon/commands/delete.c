/* `kubectl cocoon delete`: deletes sandboxes or snapshots, waits until they are gone, and says what is left. */
#include "commands/commands.h"

#include "api/cocoonclaim.h"
#include "api/cocoonsnapshot.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster/apply.h"
#include "cluster/builds.h"
#include "cluster/cluster.h"
#include "commands/delete_targets.h"
#include "commands/snapshot_table.h"
#include "meta/keys.h"

#define NAMED_SNAPSHOTS_MAX 5 /* in one result */

static const struct kc_target *target_of(const struct kc_change *change) {
    return &((const struct kc_targets *)change->ctx)->items[change->index];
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
    change->result = app->arguments.wait || app->arguments.dry_run ? "deleted" : "is being deleted";
    change->outcome =
        cc_arena_printf(&app->arena, "%s %s is still being deleted.", target->resource->kind, target->name);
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

static bool is_owned_by(const struct cc_object *object, const char *uid) {
    for (size_t i = 0; i < object->meta.owner_count; i++)
        if (cc_text_equal(object->meta.owners[i].uid, uid))
            return true;
    return false;
}

CC_YIELDS static int note_pods(struct kc_app *app, const struct kc_target *target, bool *ret, struct cc_err *err) {
    struct cc_object_list pods cc_cleanup(cc_object_list_done) = {0};
    const char *selector = cc_arena_printf(&app->arena, "%s=%s", CC_KEY_SET_NAME, target->set_name);
    int rc = kc_list_if_allowed(app, &cc_pod_resource, selector, &pods, err);

    for (size_t i = 0; i < pods.count; i++)
        *ret |= is_owned_by(pods.items[i], target->set_uid);
    return rc;
}

/* The names of the set's snapshots that outlive it; "" for none. In the arena. */
CC_YIELDS static const char *remaining_snapshots(struct kc_app *app, const struct kc_target *target) {
    struct cc_object_list all cc_cleanup(cc_object_list_done) = {0};
    const char *names = "";
    size_t count = 0;

    cc_ignore(kc_list(app, &cc_cocoonsnapshot_resource, NULL, &all, &(struct cc_err){0}),
              "they are not mentioned then");
    for (size_t i = 0; i < all.count; i++) {
        const struct cc_object *snapshot = all.items[i];

        if (!cc_object_is_deleting(&snapshot->meta) && !is_owned_by(snapshot, target->set_uid) &&
            kc_snapshot_belongs_to(cc_cocoonsnapshot_of(snapshot), target->set_name, NULL) &&
            ++count <= NAMED_SNAPSHOTS_MAX)
            names = cc_arena_printf(&app->arena, "%s%s%s", names, *names ? ", " : "", snapshot->meta.name);
    }
    return count > NAMED_SNAPSHOTS_MAX
               ? cc_arena_printf(&app->arena, "%s and %zu more", names, count - NAMED_SNAPSHOTS_MAX)
               : names;
}

CC_YIELDS static const char *describe_remains(struct kc_app *app, const struct kc_target *target) {
    const char *snapshots = remaining_snapshots(app, target);
    const char *guest = target->keeps_latest
                            ? cc_arena_printf(&app->arena, "; `kubectl cocoon restore -n %s %s latest` brings it back",
                                              app->namespace, target->set_name)
                            : ", with its memory and files";

    return cc_arena_printf(&app->arena, "deleted%s%s%s", guest, *snapshots ? "; these snapshots stay: " : "",
                           snapshots);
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
        change->result = describe_remains(app, target);
    return rc;
}

int kc_delete(struct kc_app *app, struct cc_err *err) {
    struct kc_targets targets cc_cleanup(kc_targets_done) = {0};
    const struct kc_change_kind kind = {.write = write_deletion, .probe = probe, .ctx = &targets};
    struct cc_strlist names = {0};
    int rc = kc_targets_find(app, &targets, err);

    if (rc != 0)
        return rc;
    for (size_t i = 0; i < targets.count; i++)
        cc_strlist_add(&names, &app->arena, targets.items[i].name);
    if (names.count == 0)
        fprintf(app->progress, "No %s found in %s namespace.\n",
                app->arguments.selected == KC_NAME_OF_OTHER ? "snapshots" : "sandboxes", app->namespace);
    return kc_apply(app, &kind, names.items, names.count, err);
}
