#include "commands/delete_remains.h"

#include "base/text.h"
#include "cluster/cluster.h"
#include "commands/snapshot_table.h"
#include "meta/kept.h"
#include "meta/keys.h"

#define STAYING_NAMED_MAX 5

bool kc_is_owned_by(const struct cc_object *object, const char *uid) {
    for (size_t i = 0; i < object->meta.owner_count; i++)
        if (cc_text_equal(object->meta.owners[i].uid, uid))
            return true;
    return false;
}

static bool is_garbage(const struct cc_object *snapshot, const struct kc_target *target) {
    return kc_is_owned_by(snapshot, target->set_uid) || kc_is_owned_by(snapshot, target->uid);
}

static const char *clause(struct kc_app *app, const char *verb, const struct cc_strlist *names, size_t limit) {
    const char *text = "";

    for (size_t i = 0; i < names->count && i < limit; i++)
        text = i == 0 ? cc_arena_printf(&app->arena, "; these snapshots %s: %s", verb, names->items[i])
                      : cc_arena_printf(&app->arena, "%s, %s", text, names->items[i]);
    return names->count > limit ? cc_arena_printf(&app->arena, "%s and %zu more", text, names->count - limit) : text;
}

static const char *name_losses(struct kc_app *app, const struct kc_target *target, const struct cc_object_list *before,
                               const struct cc_strlist *staying) {
    const struct cc_kept_event event = {.set_uid = target->set_uid,
                                        .set = target->keeps_latest ? CC_SET_DELETED_SAVED : CC_SET_DELETED_UNSAVED};
    struct cc_strlist names = {0};

    for (size_t i = 0; target->set_name && i < before->count; i++) {
        const struct cc_object *snapshot = before->items[i];
        const struct cc_kept kept = cc_kept_of_snapshot(cc_cocoonsnapshot_of(snapshot));

        if ((cc_kept_may_go(&kept, event) || is_garbage(snapshot, target)) && !cc_object_is_deleting(&snapshot->meta) &&
            !cc_strlist_has(staying, snapshot->meta.name))
            cc_strlist_add(&names, &app->arena, snapshot->meta.name);
    }
    for (size_t i = 0; i < target->tags.count; i++)
        cc_strlist_add(&names, &app->arena, target->tags.items[i]);
    return clause(app, "go with it", &names, SIZE_MAX);
}

const char *kc_remains_predict(struct kc_app *app, const struct kc_target *target,
                               const struct cc_object_list *before) {
    return name_losses(app, target, before, &(struct cc_strlist){0});
}

/* The policy proves nothing: the guest may never have run, and :latest may be an earlier set's or pod's. */
static bool proves_save(const struct cc_cocoonsnapshot *snapshot, const struct kc_target *target) {
    const struct cc_kept kept = cc_kept_of_snapshot(snapshot);

    return cc_text_equal(kept.reason, CC_KIND_DELETED) && cc_text_equal(kept.owner, target->set_uid) &&
           !cc_strmap_has(&snapshot->base.meta.annotations, CC_KEY_GUEST_UNSAVED) &&
           !cc_text_equal(snapshot->status.phase, CC_SNAPSHOT_FAILED);
}

const char *kc_remains_describe(struct kc_app *app, const struct kc_target *target,
                                const struct cc_object_list *before) {
    struct cc_object_list after cc_cleanup(cc_object_list_done) = {0};
    struct cc_strlist staying = {0};
    const char *guest =
        target->keeps_latest ? "; no snapshot confirms that its guest was saved" : ", with its memory and files";

    cc_ignore(kc_list(app, &cc_cocoonsnapshot_resource, NULL, &after, &(struct cc_err){0}), "nothing is promised then");
    for (size_t i = 0; i < after.count; i++) {
        const struct cc_cocoonsnapshot *snapshot = cc_cocoonsnapshot_of(after.items[i]);

        if (cc_object_is_deleting(&snapshot->base.meta) || is_garbage(&snapshot->base, target) ||
            !kc_snapshot_belongs_to(snapshot, target->set_name, NULL))
            continue;
        cc_strlist_add(&staying, &app->arena, snapshot->base.meta.name);
        if (proves_save(snapshot, target))
            guest = cc_arena_printf(&app->arena, "; `kubectl cocoon restore -n %s %s latest` brings it back",
                                    app->namespace, target->set_name);
    }
    return cc_arena_printf(&app->arena, "%s%s%s", guest, name_losses(app, target, before, &staying),
                           clause(app, "stay", &staying, STAYING_NAMED_MAX));
}
