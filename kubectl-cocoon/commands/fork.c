/* `kubectl cocoon fork SNAPSHOT|SET NEWSET...`: creates sets with spec.copyOf. */
#include "commands/commands.h"

#include <inttypes.h>

#include "aio/fiber.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster/cluster.h"
#include "cluster/new_sandbox.h"
#include "cluster/start_progress.h"
#include "commands/fork_source.h"

struct origin {
    struct kc_fork_source source;
    bool *may_have_forks; /* a create has succeeded, or its outcome is unknown */
};

CC_YIELDS static int create(struct kc_change *change, struct cc_err *err) {
    struct kc_app *app = change->app;
    const struct origin *origin = (const struct origin *)change->ctx;
    json_t *object cc_cleanup(cc_json_decref_p) = kc_fork_manifest(app, &origin->source, change->name);
    int rc = kc_sandbox_create(change, &cc_cocoonset_resource, object, err);

    /* Without a response, a set with that name may be an earlier one, so no deletion is advised. */
    change->outcome =
        rc != 0 ? cc_arena_printf(&app->arena, "`kubectl cocoon list -n %s` shows the sandbox %s.", app->namespace,
                                  change->name)
                : cc_arena_printf(&app->arena,
                                  "CocoonSet %s is still starting. To remove it, run `kubectl cocoon delete -n %s %s`.",
                                  change->name, app->namespace, change->name);
    *origin->may_have_forks |= rc != CC_EXISTS && rc != CC_DENIED && rc != CC_INVALID;
    change->result = cc_arena_printf(&app->arena, "%s from %s", app->arguments.wait ? "started" : "created",
                                     app->arguments.names[0]);
    return rc;
}

/* A set whose spec was refused has nothing but its name, which the corrected command needs again. */
CC_YIELDS static int probe(void *ctx, struct kc_progress *ret, struct cc_err *err) {
    const struct kc_change *change = (const struct kc_change *)ctx;
    const char *uid = cc_json_text(cc_json_member(change->object, "metadata"), "uid");
    const struct cc_cocoonset *set = NULL;
    int rc = kc_start_probe(ctx, ret, err);

    if (rc != CC_INVALID || kc_get_set(change->app, change->name, &set, &(struct cc_err){0}) != 0)
        return rc;
    if (!set->has_spec) {
        const struct kc_new_sandbox refused = {&cc_cocoonset_resource, change->name, .uid = uid, .is_ours = true};

        kc_new_sandbox_discard(change->app, &refused, false);
    } else if (cc_text_equal(set->origin_status.phase, CC_RESTORE_PENDING)) {
        fprintf(change->app->progress, "CocoonSet %s starts once its error is fixed. To give up, delete it.\n",
                change->name);
    }
    cc_object_unref(&set->base);
    return rc;
}

/* Those of the command line, or those that --count makes. */
static struct cc_strlist new_names(struct kc_app *app) {
    const struct kc_arguments *arguments = &app->arguments;
    const char *prefix = arguments->name_count > 1
                             ? arguments->names[1]
                             : cc_arena_printf(&app->arena, "fork-%08" PRIx32, (uint32_t)cc_random());
    struct cc_strlist names = {0};

    if (arguments->fork_count == 0 && arguments->name_count == 2 &&
        cc_parse_int32(prefix, 1, KC_FORKS_MAX, &(int32_t){0}))
        fprintf(app->progress, "warning: %s is the name of one new set; for %s sets, use --count %s\n", prefix, prefix,
                prefix);
    for (int i = 1; arguments->fork_count == 0 && i < arguments->name_count; i++)
        cc_strlist_add(&names, &app->arena, arguments->names[i]);
    for (int i = 1; i <= arguments->fork_count; i++)
        cc_strlist_add(&names, &app->arena, cc_arena_printf(&app->arena, "%s-%d", prefix, i));
    return names;
}

int kc_fork(struct kc_app *app, struct cc_err *err) {
    bool may_have_forks = false;
    struct origin origin = {.may_have_forks = &may_have_forks};
    const struct kc_change_kind kind = {
        .resource = &cc_cocoonset_resource, .type = KC_SET_TYPE, .write = create, .probe = probe, .ctx = &origin};
    struct cc_strlist names = new_names(app);
    int rc = app->arguments.node ? kc_check_node(app, app->arguments.node, err) : 0;

    if (rc == 0)
        rc = kc_fork_source_open(app, &origin.source, err);
    if (rc == 0)
        rc = kc_apply(app, &kind, names.items, names.count, err);
    if (!may_have_forks && (rc == CC_CANCELED || rc == CC_TIMEOUT))
        fputs("No fork was created.\n", app->progress);
    kc_fork_source_close(app, &origin.source, (rc != 0 || !app->arguments.wait) && may_have_forks);
    return rc;
}
