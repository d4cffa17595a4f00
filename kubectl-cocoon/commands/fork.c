/* `kubectl cocoon fork SNAPSHOT|SET NEWSET...`: creates sets with spec.fromSnapshot. */
#include "commands/commands.h"

#include <inttypes.h>

#include "aio/fiber.h"
#include "args/credentials.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster/apply.h"
#include "cluster/cluster.h"
#include "cluster/restore_progress.h"
#include "commands/fork_source.h"
#include "commands/fork_spec.h"
#include "commands/fork_template.h"
#include "commands/own_values.h"
#include "meta/credential_replace.h"
#include "meta/credentials.h"
#include "meta/egress.h"
#include "meta/fork.h"
#include "meta/state_loss.h"
#include "view/output.h"

#define CHECK_WAIT_MS 5000 /* for the operator's checks of all new sets */
#define CHECK_POLL_MS 100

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

/* For a fork that runs. */
static int check_credentials(const struct cc_cocoonset *set, struct kc_progress *progress, struct cc_err *err) {
    const struct cc_condition *ready =
        cc_condition_find(set->status.conditions, set->status.condition_count, CC_SET_CONDITION_CREDENTIALS);
    const char *name = set->base.meta.name;

    if (!ready)
        return cc_err_set(err, CC_UNSUPPORTED,
                          "CocoonSet %s runs, but its credentials are not confirmed; run `kubectl cocoon doctor`",
                          name);
    if (cc_credentials_lasting_error(ready->reason) != CC_OK)
        return cc_err_set(err, CC_INVALID, "CocoonSet %s runs without its credentials: %s", name, ready->message);
    progress->is_done = cc_text_equal(ready->status, "True") || cc_cocoonset_is_suspended(set);
    snprintf(progress->text, sizeof progress->text, "%s: %s", name, ready->message);
    return 0;
}

/* A node boots a VM that has stopped from its disk, also one that is not ready yet. */
static int check_not_booted(const struct cc_cocoonset *set, struct cc_err *err) {
    for (size_t i = 0; i < set->status.loss_count; i++)
        if (cc_text_equal(set->status.losses[i].cause, CC_LOSS_VM_STOPPED))
            return cc_err_set(err, CC_INVALID,
                              "CocoonSet %s has lost its source's memory: %s; delete it and fork again",
                              set->base.meta.name, set->status.losses[i].message);
    return 0;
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
    if (rc == 0)
        rc = check_not_booted(set, err);
    if (rc == 0 && ret->is_done && cc_egress_has_credentials(set->egress))
        rc = check_credentials(set, ret, err);
    cc_object_unref(&set->base);
    return rc;
}

CC_YIELDS static int create(struct kc_change *change, struct cc_err *err) {
    struct kc_app *app = change->app;
    const struct origin *origin = (const struct origin *)change->ctx;
    struct cc_kube_ref ref = kc_ref(app, &cc_cocoonset_resource, change->name);
    json_t *object cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s, s:s, s:{s:s, s:O*}, s:o}", "apiVersion", ref.resource->api_version, "kind", ref.resource->kind,
                  "metadata", "name", change->name, "annotations",
                  cc_json_path(origin->template, "metadata", "annotations", NULL), "spec",
                  kc_fork_spec(cc_json_member(origin->template, "spec"), origin->source.snapshot.object, change->name,
                               app->arguments.node));

    kc_mark_created_by(app, object);
    change->outcome = cc_arena_printf(
        &app->arena, "CocoonSet %s is still starting. To remove it, run `kubectl delete -n %s cocoonset %s`.",
        change->name, app->namespace, change->name);
    int rc = cc_kube_create(&app->kube, &ref, object, &change->object, err);

    *origin->may_have_forks |= rc != CC_EXISTS && rc != CC_DENIED && rc != CC_INVALID;
    if (rc == CC_EXISTS)
        return cc_err_set(
            err, CC_EXISTS,
            "CocoonSet %s already exists; give another name, or roll it back with `kubectl cocoon restore`",
            change->name);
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

/* "" = none. In the arena. */
CC_YIELDS static const char *await_warning(struct kc_app *app, const char *name, struct cc_mono until) {
    struct cc_kube_ref ref = kc_ref(app, &cc_cocoonset_resource, name);

    do {
        json_t *set cc_cleanup(cc_json_decref_p) = NULL;

        if (cc_kube_get(&app->kube, &ref, &set, &(struct cc_err){0}) != 0)
            break;
        if (cc_json_path(set, "status", "fork", NULL))
            return cc_json_text_dup(cc_json_path(set, "status", "fork", NULL), "warning", &app->arena);
    } while (cc_mono_is_before(cc_now_mono(), until) && cc_sleep_ms(CHECK_POLL_MS, NULL) == 0);
    return cc_arena_printf(&app->arena,
                           "the operator has not yet confirmed that CocoonSet %s has the NetworkPolicies of its "
                           "source; see its status.fork later",
                           name);
}

CC_YIELDS static void print_warnings(struct kc_app *app, const json_t *names) {
    struct cc_mono until = cc_mono_add_ms(cc_now_mono(), CHECK_WAIT_MS);

    for (size_t i = 0; i < json_array_size(names); i++) {
        const char *warning = await_warning(app, json_string_value(json_array_get(names, i)), until);

        if (!*warning)
            continue;
        fputs("Warning: ", app->progress);
        kc_print_inline(app->progress, warning);
        fputc('\n', app->progress);
    }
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
    const struct kc_change_kind kind = {
        .resource = &cc_cocoonset_resource, .type = KC_SET_TYPE, .write = create, .probe = probe, .ctx = &origin};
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
        rc = replace_credentials(app, origin.template, err);
    if (rc == 0)
        rc = kc_own_values_add_to_fork(&app->arguments.claim, origin.template, err);
    if (rc == 0)
        rc = kc_apply(app, &kind, names.items, names.count, err);
    if (!may_have_forks && (rc == CC_CANCELED || rc == CC_TIMEOUT))
        fputs("No fork was created.\n", app->progress);
    print_warnings(app, origin.created);
    kc_fork_source_close(app, &origin.source, (rc != 0 || !app->arguments.wait) && may_have_forks);
    return rc;
}
