/* `kubectl cocoon fork SNAPSHOT|SET NEWSET...`: creates sets with spec.fromSnapshot. */
#include "commands/commands.h"

#include <inttypes.h>

#include "aio/fiber.h"
#include "args/credentials.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster/apply.h"
#include "cluster/builds.h"
#include "cluster/cluster.h"
#include "cluster/new_sandbox.h"
#include "cluster/start_progress.h"
#include "commands/fork_manifest.h"
#include "commands/fork_source.h"
#include "commands/fork_template.h"
#include "commands/own_values.h"
#include "commands/sandbox_spec.h"
#include "meta/credential_replace.h"
#include "meta/fork.h"

struct origin {
    struct kc_fork_source source;
    json_t *template;
    json_t *created;      /* an array of the new sets' names */
    bool *may_have_forks; /* a create has succeeded, or its outcome is unknown */
};

static void origin_done(struct origin *origin) {
    json_decref(origin->template);
    json_decref(origin->created);
}

CC_YIELDS static int create(struct kc_change *change, struct cc_err *err) {
    struct kc_app *app = change->app;
    const struct origin *origin = (const struct origin *)change->ctx;
    json_t *object cc_cleanup(cc_json_decref_p) =
        kc_fork_manifest(app, &origin->source, origin->template, change->name);

    change->outcome = cc_arena_printf(
        &app->arena, "CocoonSet %s is still starting. To remove it, run `kubectl cocoon delete -n %s %s`.",
        change->name, app->namespace, change->name);
    int rc = kc_sandbox_create(change, &cc_cocoonset_resource, object, err);

    *origin->may_have_forks |= rc != CC_EXISTS && rc != CC_DENIED && rc != CC_INVALID;
    if (rc == 0 && !app->arguments.dry_run)
        cc_json_append_new(origin->created, json_string(change->name));
    const char *deadline = cc_json_text(cc_json_path(change->object, "spec", "lifecycle", NULL), "shutdownTime");

    if (rc == 0 && deadline)
        fprintf(app->progress, "CocoonSet %s will be deleted at %s, when the maxClaimDuration of its source ends\n",
                change->name, deadline);
    change->result = cc_arena_printf(&app->arena, "%s from %s", app->arguments.wait ? "started" : "created",
                                     app->arguments.names[0]);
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

static int replace_credentials(struct kc_app *app, json_t *template, struct cc_err *err) {
    struct cc_strmap secrets = kc_replaced_credentials(&app->arguments.credential, &app->arena);
    const char *unknown = cc_credentials_replace(cc_json_path(template, "spec", "egress", NULL), &secrets);

    if (unknown)
        return cc_err_set(err, CC_INVALID,
                          "--credential: the source has no credential for %s to replace; fork without the flag, and "
                          "add one to the fork's spec.egress",
                          unknown);
    return 0;
}

int kc_fork(struct kc_app *app, struct cc_err *err) {
    bool may_have_forks = false;
    struct origin origin cc_cleanup(origin_done) = {.created = json_array(), .may_have_forks = &may_have_forks};
    const struct kc_change_kind kind = {.resource = &cc_cocoonset_resource,
                                        .type = KC_SET_TYPE,
                                        .write = create,
                                        .probe = kc_fork_probe,
                                        .ctx = &origin};
    struct cc_strlist names = new_names(app);
    int rc = app->arguments.node ? kc_check_node(app, app->arguments.node, err) : 0;

    if (rc == 0)
        rc = kc_fork_source_open(app, &origin.source, err);
    if (rc == 0)
        rc = kc_fork_template(app, &origin.source.snapshot, &origin.template, err);
    /* Operators before 0.6.0 recorded the deadline in every snapshot. */
    if (rc == 0 && !origin.source.temporary)
        cc_fork_template_drop_deadline(origin.template);
    if (rc == 0)
        rc = kc_is_build(&origin.source.snapshot.object->base.meta)
                 ? kc_copy_credentials_add(&app->arguments.credential, cc_json_member(origin.template, "spec"), err)
                 : replace_credentials(app, origin.template, err);
    if (rc == 0)
        rc = kc_own_values_add_to_fork(&app->arguments.claim, origin.template, err);
    if (rc == 0)
        rc = kc_apply(app, &kind, names.items, names.count, err);
    if (!may_have_forks && (rc == CC_CANCELED || rc == CC_TIMEOUT))
        fputs("No fork was created.\n", app->progress);
    kc_fork_print_warnings(app, origin.created);
    kc_fork_source_close(app, &origin.source, (rc != 0 || !app->arguments.wait) && may_have_forks);
    return rc;
}
