/* `kubectl cocoon create [NAME]`: a CocoonSet from an image or a snapshot, or a CocoonClaim of a pool. */
#include "commands/commands.h"

#include "aio/fiber.h"
#include "base/json.h"
#include "cluster/new_sandbox.h"
#include "cluster/start_progress.h"
#include "commands/fork_source.h"
#include "commands/own_values.h"
#include "commands/sandbox_spec.h"

#define MANAGER "cocoon-sandbox" /* as for the sets of the Python client */

CC_YIELDS static int write_set(struct kc_change *change, struct cc_err *err) {
    int rc = kc_new_sandbox_write(change, *(struct kc_new_sandbox *const *)change->ctx, err);

    if (change->app->arguments.wait)
        change->result = "is ready";
    return rc;
}

/* *ret: a new reference. */
CC_YIELDS static int build_copy(struct kc_app *app, const char *name, json_t **ret, struct cc_err *err) {
    struct kc_fork_source source = {0};
    int rc = kc_fork_source_open_snapshot(app, app->arguments.create.snapshot, &source, err);

    if (rc == 0)
        *ret = kc_fork_manifest(app, &source, name);
    kc_fork_source_close(app, &source, false);
    return rc;
}

CC_YIELDS static int build_manifest(struct kc_app *app, const char *name, json_t **ret, struct cc_err *err) {
    const struct kc_arguments *arguments = &app->arguments;

    if (arguments->create.snapshot)
        return build_copy(app, name, ret, err);
    *ret = kc_sandbox_manifest(app, &cc_cocoonset_resource, name, kc_own_labels(&arguments->labels),
                               kc_boot_spec(arguments, cc_now_wall()));
    return 0;
}

CC_YIELDS static int create_set(struct kc_app *app, struct cc_err *err) {
    struct kc_new_sandbox *sandbox = CC_ARENA_ARRAY(&app->arena, struct kc_new_sandbox, 1);
    const struct kc_change_kind kind = {.resource = &cc_cocoonset_resource,
                                        .type = KC_SET_TYPE,
                                        .write = write_set,
                                        .probe = kc_start_probe,
                                        .ctx = (const void *)&sandbox};
    json_t *manifest cc_cleanup(cc_json_decref_p) = NULL;
    json_t *mark cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:{s:s}}}", "metadata", "labels", KC_KEY_MANAGED_BY, MANAGER);

    kc_new_sandbox_init(app, sandbox, kind.resource, app->arguments.names[0], "sandbox");
    int rc = build_manifest(app, sandbox->name, &manifest, err);

    if (rc != 0)
        return rc;
    json_object_update_recursive(manifest, mark);
    sandbox->manifest = manifest;
    rc = kc_apply(app, &kind, &sandbox->name, 1, err);
    if (rc != 0)
        kc_new_sandbox_discard(app, sandbox, true);
    return rc;
}

int kc_create(struct kc_app *app, struct cc_err *err) {
    return app->arguments.create.pool ? kc_claim(app, err) : create_set(app, err);
}
