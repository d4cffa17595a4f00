#include "cluster/set_names.h"

#include "api/cocoonclaim.h"
#include "args/sandbox_commands.h"
#include "base/alloc.h"
#include "base/text.h"
#include "cluster/cluster.h"
#include "meta/vm_name.h"

CC_YIELDS static int look_up(struct kc_app *app, const struct cc_kube_resource *resource, const char *name,
                             struct cc_err *err) {
    const struct cc_object *object = NULL;
    int rc = kc_get(app, resource, name, &object, err);

    cc_object_unref(object);
    return rc;
}

CC_YIELDS static int follow_claim(struct kc_app *app, int index, struct cc_err *err) {
    const char *name = app->arguments.names[index];
    const struct cc_object *object = NULL;
    int rc = kc_get(app, &cc_cocoonclaim_resource, name, &object, err);

    if (rc != 0)
        return rc;
    const struct cc_cocoonclaim_status *status = &cc_cocoonclaim_of(object)->status;

    if (*status->set_name) {
        app->arguments.names[index] = cc_arena_strdup(&app->arena, status->set_name);
        app->arguments.name_types[index] = KC_NAME_OF_SET;
    } else {
        rc =
            cc_err_set(err, CC_INVALID,
                       "CocoonClaim %s has no guest yet (%.200s); wait for it with `kubectl wait --for=condition=Ready "
                       "-n %s cocoonclaim/%s`",
                       name, cc_text_or(status->ready.message, "waiting for the operator"), app->namespace, name);
    }
    cc_object_unref(object);
    return rc;
}

/* For words that were probably not meant as a name. NULL for others. */
static const char *hint_at_syntax(const char *name) {
    static const char *const hints[][2] = {
        {" all ", "for every set, use --all"},
        {" true false client server none ",
         "the value of --wait or --dry-run follows an equals sign: --dry-run=client"},
        {" claim ", "write claim/NAME, or the claim's name alone"},
        {" claims cocoonclaims sandboxes sets ", "`kubectl cocoon list` shows claims and sets"},
        {" list pools cocoonpools snapshots cocoonsnapshots pods ",
         "use `kubectl cocoon snapshots`, or `kubectl get cocoonpools` or `pods`"},
    };
    char *word cc_cleanup(cc_free_p) = cc_xasprintf(" %s ", name);
    int64_t seconds;

    for (size_t i = 0; i < CC_ARRAY_LENGTH(hints); i++)
        if (cc_text_contains(hints[i][0], word))
            return hints[i][1];
    return cc_duration_parse(name, &seconds) ? "--wait takes no time; use --timeout=30s" : NULL;
}

CC_YIELDS static void hint_at_meaning(struct kc_app *app, const char *name) {
    const struct cc_object *pod = NULL;

    app->hint = hint_at_syntax(name);
    /* Whoever creates a pod can put any text into its owner's name. */
    if (kc_get(app, &cc_pod_resource, name, &pod, &(struct cc_err){0}) == 0 &&
        cc_name_is_dns1123_subdomain(cc_owner_set(&pod->meta)))
        app->hint = cc_arena_printf(&app->arena, "%s is a pod; give the name of its CocoonSet, %s", name,
                                    cc_owner_set(&pod->meta));
    cc_object_unref(pod);
}

int kc_resolve_set_name(struct kc_app *app, int index, struct cc_err *err) {
    enum kc_name_type *type = &app->arguments.name_types[index];
    const char *name = app->arguments.names[index];
    struct cc_err why = {0};

    if (*type != KC_NAME_UNTYPED)
        return *type == KC_NAME_OF_CLAIM ? follow_claim(app, index, err) : 0;
    int rc = look_up(app, &cc_cocoonset_resource, name, &why);

    if (rc == 0)
        *type = KC_NAME_OF_SET;
    if (rc == CC_INVALID) /* the set exists and cannot be decoded, which need not stop the command */
        return 0;
    if (rc == CC_NOT_FOUND)
        rc = follow_claim(app, index, &why);
    if (rc == CC_NOT_FOUND)
        hint_at_meaning(app, name);
    if (rc == 0 || rc == CC_NOT_FOUND || rc == CC_DENIED)
        return 0;
    *err = why;
    return rc;
}

int kc_resolve_set_names(struct kc_app *app, struct cc_err *err) {
    enum kc_command command = app->arguments.command;
    bool takes_sets = command == KC_STATUS || command == KC_SUSPEND || command == KC_WAKE || command == KC_MIGRATE ||
                      command == KC_SNAPSHOT || command == KC_RESTORE || command == KC_REBOOT ||
                      command == KC_SNAPSHOTS || kc_command_is_session(command);
    int rc = 0;

    if (command == KC_CP) {
        const char *name = app->arguments.session.remote + app->arguments.session.name_offset;

        app->arguments.names[app->arguments.name_count++] = cc_arena_strndup(&app->arena, name, strcspn(name, ":"));
    }
    for (int i = 0; takes_sets && i < app->arguments.name_count && rc == 0; i++)
        rc = kc_resolve_set_name(app, i, err);
    return rc;
}

void kc_hint_at_set(struct kc_app *app, const char *name) {
    struct cc_err ignored = {0};

    if (look_up(app, &cc_cocoonset_resource, name, &ignored) == 0 ||
        look_up(app, &cc_cocoonclaim_resource, name, &ignored) == 0)
        app->hint = cc_arena_printf(&app->arena, "%s is not a pod; for all of its VMs, use `kubectl cocoon %s %s`",
                                    name, app->arguments.wake ? "wake" : "suspend", name);
}
