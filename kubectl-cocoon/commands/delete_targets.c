#include "commands/delete_targets.h"

#include <stdlib.h>
#include <string.h>

#include "api/cocoonpool.h"
#include "api/cocoonsnapshot.h"
#include "base/alloc.h"
#include "base/text.h"
#include "cluster/builds.h"
#include "cluster/cluster.h"
#include "commands/sandbox_list.h"
#include "meta/kept.h"
#include "meta/vm_spec.h"
#include "oci/reference.h"

void kc_targets_done(struct kc_targets *targets) {
    free(targets->items);
}

static void add(struct kc_targets *targets, const struct kc_target *target) {
    for (size_t i = 0; target->uid && i < targets->count; i++) {
        if (cc_text_equal(targets->items[i].uid, target->uid)) {
            /* A build of which another name is deleted too is listed again, and the whole object wins. */
            if (!target->label)
                targets->items[i].label = NULL;
            if (!targets->items[i].label || cc_text_equal(targets->items[i].label, target->label))
                return;
        }
    }
    if (targets->count == targets->capacity) {
        targets->capacity = (targets->capacity * 2) + 1;
        targets->items = cc_xrealloc(targets->items, targets->capacity * sizeof *targets->items);
    }
    targets->items[targets->count++] = *target;
}

static struct kc_target target_of(struct kc_app *app, const struct cc_kube_resource *resource,
                                  const struct cc_object_meta *meta) {
    return (struct kc_target){.resource = resource,
                              .name = cc_arena_strdup(&app->arena, meta->name),
                              .uid = cc_arena_strdup(&app->arena, meta->uid)};
}

/* A set that was made from a backup also has the reports of the earlier one. Users can write them too. */
static void add_kept_tags(struct kc_app *app, const struct cc_cocoonset *set, struct cc_strlist *tags) {
    const char *own = cc_arena_printf(&app->arena, "%s/", set->base.meta.uid);

    for (size_t i = 0; i < set->base.meta.annotations.count; i++) {
        const struct cc_pair *report = &set->base.meta.annotations.items[i];

        if (cc_text_starts_with(report->key, CC_KEY_KEPT_TAG_PREFIX) && cc_text_starts_with(report->value, own) &&
            cc_repository_is_valid(report->value + strlen(own)) &&
            !cc_should_keep_latest(set, report->value + strlen(own)))
            cc_strlist_add(tags, &app->arena,
                           cc_arena_printf(&app->arena, "%s:%s", report->value + strlen(own),
                                           report->key + strlen(CC_KEY_KEPT_TAG_PREFIX)));
    }
}

static void add_sandbox(struct kc_app *app, const struct kc_sandbox *sandbox, struct kc_targets *targets) {
    const struct cc_cocoonset *set = sandbox->set;
    struct kc_target target =
        target_of(app, sandbox->claim ? &cc_cocoonclaim_resource : &cc_cocoonset_resource, kc_sandbox_meta(sandbox));

    if (set) {
        target.set_name = cc_arena_strdup(&app->arena, set->base.meta.name);
        target.set_uid = cc_arena_strdup(&app->arena, set->base.meta.uid);
        target.keeps_latest = cc_should_snapshot(set->snapshot_policy, CC_ROLE_IS_MAIN);
        add_kept_tags(app, set, &target.tags);
    }
    add(targets, &target);
}

/* A claim without its set would only report that, so the name of a claimed set stands for its claim. */
CC_YIELDS static int add_set(struct kc_app *app, const struct cc_cocoonset *set, struct kc_targets *targets,
                             struct cc_err *err) {
    const struct cc_owner_reference *owner = cc_object_controller(&set->base.meta);
    const struct cc_object *claim = NULL;
    int rc = 0;

    if (owner && cc_text_equal(owner->kind, cc_cocoonpool_resource.kind))
        return cc_err_set(
            err, CC_INVALID,
            "CocoonSet %s is an unclaimed guest of a pool, which would replace it; scale the pool instead",
            set->base.meta.name);
    if (owner && cc_text_equal(owner->kind, cc_cocoonclaim_resource.kind) && cc_name_is_dns1123_subdomain(owner->name))
        rc = kc_get(app, &cc_cocoonclaim_resource, owner->name, &claim, err);
    bool is_claimed = claim && cc_text_equal(cc_cocoonclaim_of(claim)->status.set_uid, set->base.meta.uid);

    if (rc == 0 || rc == CC_NOT_FOUND)
        add_sandbox(app, &(struct kc_sandbox){is_claimed ? cc_cocoonclaim_of(claim) : NULL, set}, targets);
    cc_object_unref(claim);
    return rc == CC_NOT_FOUND ? 0 : rc;
}

CC_YIELDS static int add_named_set(struct kc_app *app, const char *name, struct kc_targets *targets,
                                   struct cc_err *err) {
    const struct cc_object *set = NULL;
    int rc = kc_get(app, &cc_cocoonset_resource, name, &set, err);

    if (rc == 0)
        rc = add_set(app, cc_cocoonset_of(set), targets, err);
    cc_object_unref(set);
    return rc;
}

CC_YIELDS static int add_named_claim(struct kc_app *app, const char *name, struct kc_targets *targets,
                                     struct cc_err *err) {
    const struct cc_object *object = NULL, *set = NULL;
    int rc = kc_get(app, &cc_cocoonclaim_resource, name, &object, err);

    if (rc != 0)
        return rc;
    const struct cc_cocoonclaim *claim = cc_cocoonclaim_of(object);

    if (*claim->status.set_name)
        cc_ignore(kc_get(app, &cc_cocoonset_resource, claim->status.set_name, &set, &(struct cc_err){0}),
                  "the set only serves the wait and the message");
    bool is_its_set = set && cc_text_equal(set->meta.uid, claim->status.set_uid);

    add_sandbox(app, &(struct kc_sandbox){claim, is_its_set ? cc_cocoonset_of(set) : NULL}, targets);
    cc_object_unref(set);
    cc_object_unref(object);
    return 0;
}

CC_YIELDS static int add_named_sandbox(struct kc_app *app, const char *name, enum kc_name_type type,
                                       struct kc_targets *targets, struct cc_err *err) {
    int rc = type == KC_NAME_OF_CLAIM ? CC_NOT_FOUND : add_named_set(app, name, targets, err);

    if (rc == CC_NOT_FOUND && type != KC_NAME_OF_SET)
        rc = add_named_claim(app, name, targets, err);
    if (rc == CC_NOT_FOUND)
        return cc_err_set(err, CC_NOT_FOUND,
                          "sandbox %s does not exist in namespace %s; for a snapshot or a build, write snapshot/%s",
                          name, app->namespace, name);
    return rc;
}

/* Whether the command line leaves the build one of its names. */
static bool keeps_a_name(const struct kc_arguments *arguments, const struct cc_object *build) {
    for (size_t i = 0; i < build->meta.labels.count; i++) {
        const char *name = kc_build_name_of_key(build->meta.labels.items[i].key);
        bool is_deleted = false;

        for (int k = 0; k < arguments->name_count; k++)
            is_deleted |= arguments->name_types[k] == KC_NAME_OF_OTHER && cc_text_equal(arguments->names[k], name);
        if (name && !is_deleted)
            return true;
    }
    return false;
}

/* Earlier builds of the name go too, or the name would lead to one of them. */
CC_YIELDS static int add_named_build(struct kc_app *app, const char *name, struct kc_targets *targets,
                                     struct cc_err *err) {
    struct cc_object_list builds cc_cleanup(cc_object_list_done) = {0};
    int rc = kc_builds_list(app, name, &builds, err);

    if (rc == 0 && builds.count == 0)
        return cc_err_set(
            err, CC_NOT_FOUND,
            "namespace %s has no snapshot or build %s; `kubectl cocoon snapshots` shows those that it has",
            app->namespace, name);
    for (size_t i = 0; i < builds.count; i++) {
        struct kc_target target = target_of(app, &cc_cocoonsnapshot_resource, &builds.items[i]->meta);

        if (keeps_a_name(&app->arguments, builds.items[i]))
            target.label = cc_arena_printf(&app->arena, KC_KEY_BUILD_NAME_PREFIX "%s", name);
        add(targets, &target);
    }
    return rc;
}

static void add_snapshot(struct kc_app *app, const struct cc_object *snapshot, struct kc_targets *targets) {
    struct kc_target target = target_of(app, &cc_cocoonsnapshot_resource, &snapshot->meta);

    add(targets, &target);
}

CC_YIELDS static int add_named_snapshot(struct kc_app *app, const char *name, struct kc_targets *targets,
                                        struct cc_err *err) {
    const struct cc_object *snapshot = NULL;
    int rc = kc_get(app, &cc_cocoonsnapshot_resource, name, &snapshot, err);

    if (rc == 0)
        add_snapshot(app, snapshot, targets);
    cc_object_unref(snapshot);
    return rc == CC_NOT_FOUND ? add_named_build(app, name, targets, err) : rc;
}

CC_YIELDS static int add_selected_snapshots(struct kc_app *app, struct kc_targets *targets, struct cc_err *err) {
    struct cc_object_list snapshots cc_cleanup(cc_object_list_done) = {0};
    int rc = kc_list(app, &cc_cocoonsnapshot_resource, app->arguments.selector, &snapshots, err);

    for (size_t i = 0; i < snapshots.count; i++)
        add_snapshot(app, snapshots.items[i], targets);
    return rc;
}

CC_YIELDS static int add_selected_sandboxes(struct kc_app *app, struct kc_targets *targets, struct cc_err *err) {
    struct kc_sandbox_list list cc_cleanup(kc_sandbox_list_done) = {0};
    enum kc_name_type type = app->arguments.selected;
    int rc = kc_sandbox_list_read(app, &list, err);

    for (size_t i = 0; i < list.count && rc == 0; i++) {
        if (list.items[i].claim && type != KC_NAME_OF_SET)
            add_sandbox(app, &list.items[i], targets);
        else if (!list.items[i].claim && type != KC_NAME_OF_CLAIM)
            rc = add_set(app, list.items[i].set, targets, err);
    }
    return rc;
}

int kc_targets_find(struct kc_app *app, struct kc_targets *ret, struct cc_err *err) {
    const struct kc_arguments *arguments = &app->arguments;

    if (arguments->name_count == 0)
        return arguments->selected == KC_NAME_OF_OTHER ? add_selected_snapshots(app, ret, err)
                                                       : add_selected_sandboxes(app, ret, err);
    for (int i = 0; i < arguments->name_count; i++) {
        struct kc_target missing = {.name = arguments->names[i]};
        int rc = arguments->name_types[i] == KC_NAME_OF_OTHER
                     ? add_named_snapshot(app, missing.name, ret, &missing.error)
                     : add_named_sandbox(app, missing.name, arguments->name_types[i], ret, &missing.error);

        if (rc == CC_CANCELED)
            return cc_err_set(err, CC_CANCELED, "nothing was deleted");
        if (rc != 0)
            add(ret, &missing);
    }
    return 0;
}
