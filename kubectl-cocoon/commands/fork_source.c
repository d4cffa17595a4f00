#include "commands/fork_source.h"

#include <inttypes.h>

#include "aio/fiber.h"
#include "api/cocoonclaim.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster/cluster.h"
#include "cluster/new_sandbox.h"
#include "cluster/set_names.h"
#include "commands/latest.h"
#include "commands/own_values.h"
#include "commands/sandbox_spec.h"
#include "commands/take_snapshot.h"
#include "view/output.h"
#include "view/sandboxes.h"

CC_YIELDS static int capture(struct kc_app *app, struct kc_fork_source *source, struct cc_err *err) {
    struct kc_arguments *arguments = &app->arguments;
    struct kc_change change = {.app = app, .name = cc_arena_printf(&app->arena, "fork-%016" PRIx64, cc_random())};

    if (arguments->dry_run)
        return cc_err_set(err, CC_INVALID,
                          "a fork of a set needs a new snapshot, which --dry-run cannot take; name a CocoonSnapshot");
    arguments->wait = true;
    arguments->ttl_s = arguments->timeout_ms / 1000 + KC_FORK_SNAPSHOT_TTL_S;
    int rc = kc_snapshot_create(&change, true, err);

    json_decref(change.object);
    if (rc != CC_DENIED && rc != CC_NOT_FOUND && rc != CC_INVALID)
        source->temporary = change.name;
    if (rc == 0)
        rc = kc_wait(app, cc_now_mono(), kc_snapshot_probe, &change, err);
    arguments->names[0] = change.name;
    return rc != 0 ? rc : kc_named_snapshot_get(app, change.name, &source->snapshot, err);
}

int kc_fork_source_open_latest(struct kc_app *app, const char *set_name, struct kc_fork_source *ret,
                               struct cc_err *err) {
    const char *original = NULL;

    if (app->arguments.dry_run)
        return cc_err_set(
            err, CC_INVALID,
            "%s:latest is read through a new snapshot, which --dry-run cannot take; name a CocoonSnapshot", set_name);
    app->arguments.ttl_s = app->arguments.timeout_ms / 1000 + KC_FORK_SNAPSHOT_TTL_S;
    int rc = kc_latest_copy(app, set_name, &ret->temporary, err);

    if (rc == 0)
        rc = kc_named_snapshot_get(app, ret->temporary, &ret->snapshot, err);
    if (rc == 0)
        rc = kc_latest_find_original(app, ret->snapshot.object, &original, err);
    if (rc != 0 || !original)
        return rc;
    kc_fork_source_close(app, ret, false);
    ret->temporary = NULL;
    return kc_named_snapshot_get(app, original, &ret->snapshot, err);
}

/* As `list` prints it. In the arena. */
CC_YIELDS static const char *sandbox_of(struct kc_app *app, const char *set_name) {
    const struct cc_object *set = NULL;
    int rc = kc_get(app, &cc_cocoonset_resource, set_name, &set, &(struct cc_err){0});
    const struct cc_owner_reference *owner = rc == 0 ? cc_object_controller(&set->meta) : NULL;
    bool is_claimed = owner && cc_text_equal(owner->kind, cc_cocoonclaim_resource.kind);
    const char *name = cc_arena_strdup(&app->arena, is_claimed ? owner->name : set_name);

    cc_object_unref(set);
    return name;
}

/* Its fork would inherit that time, and never run. */
CC_YIELDS static int check_not_expired(struct kc_app *app, const char *set_name, struct cc_err *err) {
    const struct cc_object *set = NULL;
    bool is_expired = kc_get(app, &cc_cocoonset_resource, set_name, &set, &(struct cc_err){0}) == 0 &&
                      cc_text_equal(cc_cocoonset_of(set)->activity.suspend_reason, CC_SUSPEND_EXPIRED);

    cc_object_unref(set);
    if (!is_expired)
        return 0;
    return cc_err_set(err, CC_INVALID,
                      "CocoonSet %s has expired, and so would its fork; edit its spec.lifecycle, or take a snapshot "
                      "and fork that",
                      set_name);
}

int kc_fork_source_open_snapshot(struct kc_app *app, const char *name, struct kc_fork_source *ret, struct cc_err *err) {
    int rc = kc_named_snapshot_resolve(app, &name, err);

    ret->shown = cc_arena_printf(&app->arena, "snapshot/%s", name);
    return rc != 0 ? rc : kc_named_snapshot_get(app, name, &ret->snapshot, err);
}

int kc_fork_source_open(struct kc_app *app, struct kc_fork_source *ret, struct cc_err *err) {
    const enum kc_name_type *type = &app->arguments.name_types[0];
    const char **name = &app->arguments.names[0];
    const char *deleted = kc_latest_set_of(*name, &app->arena);
    int rc = 0;

    ret->shown = cc_arena_printf(&app->arena, "snapshot/%s", *name);
    if (deleted) {
        rc = kc_fork_source_open_latest(app, deleted, ret, err);
        if (rc == 0)
            *name = cc_arena_strdup(&app->arena, ret->snapshot.object->base.meta.name);
        return rc;
    }
    if (*type == KC_NAME_UNTYPED && (rc = kc_named_snapshot_get(app, *name, &ret->snapshot, err)) != CC_NOT_FOUND)
        return rc;
    rc = kc_resolve_set_name(app, 0, err);
    if (rc != 0)
        return rc;
    if (*type != KC_NAME_OF_SET)
        return kc_fork_source_open_snapshot(app, *name, ret, err);
    ret->shown = sandbox_of(app, *name);
    rc = check_not_expired(app, *name, err);
    return rc != 0 ? rc : capture(app, ret, err);
}

json_t *kc_fork_manifest(const struct kc_app *app, const struct kc_fork_source *source, const char *name) {
    json_t *manifest =
        kc_sandbox_manifest(app, &cc_cocoonset_resource, name, kc_own_labels(&app->arguments.labels),
                            kc_copy_spec(&app->arguments, source->snapshot.object->base.meta.name, cc_now_wall()));
    json_t *mark cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:{s:s}}}", "metadata", "annotations", KC_KEY_SOURCE, source->shown);

    json_object_update_recursive(manifest, mark);
    return manifest;
}

void kc_fork_source_close(struct kc_app *app, struct kc_fork_source *source, bool is_needed) {
    struct cc_kube_ref ref = kc_ref(app, &cc_cocoonsnapshot_resource, source->temporary);
    struct cc_err why = {0};

    kc_named_snapshot_done(&source->snapshot);
    if (!source->temporary)
        return;
    if (!is_needed) {
        CC_SHIELD_MS(KC_CALL_MS);
        int rc = cc_kube_delete(&app->kube, &ref, &(struct cc_kube_delete_options){.grace_s = -1}, &why);

        if (rc == 0 || rc == CC_NOT_FOUND)
            return;
        fprintf(app->progress, "%s\n", kc_error_text(&why, &app->arena));
    }
    fprintf(app->progress, "CocoonSnapshot %s stays%s, and expires within %" PRId64 " minutes\n", source->temporary,
            is_needed && app->arguments.command == KC_FORK ? " for the forks that do not run yet" : "",
            app->arguments.ttl_s / 60);
}
