/* `kubectl cocoon claim POOL [-- COMMAND...]` and `create --pool`: creates a CocoonClaim, and deletes it after a
 * failure or the command. */
#include "meta/node_support.h"
#include "commands/commands.h"

#include "aio/fiber.h"
#include "api/cocoonclaim.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster/apply.h"
#include "cluster/cluster.h"
#include "cluster/local_exec.h"
#include "cluster/new_sandbox.h"
#include "cluster/set_progress.h"
#include "commands/own_values.h"
#include "commands/sandbox_spec.h"
#include "view/output.h"

struct claim_state {
    struct kc_new_sandbox sandbox;
    const char *pod;
};

static struct claim_state *state_of(const struct kc_change *change) {
    return *(struct claim_state *const *)change->ctx;
}

CC_YIELDS static int create(struct kc_change *change, struct cc_err *err) {
    return kc_new_sandbox_write(change, &state_of(change)->sandbox, err);
}

/* Every supported operator confirms these in the status. No object that a tenant can read has its version. */
static bool is_partly_ignored(struct kc_change *change, const struct cc_cocoonclaim_status *status) {
    return (change->app->arguments.credential.replacement_count > 0 && !status->are_credentials_replaced) ||
           (cc_json_path(state_of(change)->sandbox.manifest, "spec", "egress", NULL) && !status->is_restricted);
}

CC_YIELDS static int probe(void *ctx, struct kc_progress *ret, struct cc_err *err) {
    struct kc_change *change = (struct kc_change *)ctx;
    const struct cc_object *object = NULL;

    int rc = kc_get(change->app, &cc_cocoonclaim_resource, change->name, &object, err);
    if (rc != 0)
        return rc;
    const struct cc_cocoonclaim_status *status = &cc_cocoonclaim_of(object)->status;
    const struct cc_condition *ready = &status->ready;
    snprintf(ret->text, sizeof ret->text, "%s: %s%s%s", change->name,
             cc_text_or(ready->reason, "waiting for the operator"), *ready->message ? ", " : "", ready->message);
    if (cc_object_is_deleting(&object->meta)) {
        rc = cc_err_set(err, CC_INVALID, "stopped waiting: CocoonClaim %s is being deleted", change->name);
    } else if (cc_claim_reason_is_error(ready->reason)) {
        /* The message may quote the guest. */
        kc_print_inline(change->app->progress, ready->message);
        fputc('\n', change->app->progress);
        rc = cc_err_set(err, CC_INVALID, "CocoonClaim %s has failed: %s", change->name, ready->reason);
    } else if (cc_text_equal(ready->status, "True") && is_partly_ignored(change, status)) {
        rc = cc_err_set(
            err, CC_UNSUPPORTED,
            "the cluster ignores a part of CocoonClaim %s; it needs the operator and CRDs of " CC_OLDEST_AGENT
            " or later",
            change->name);
    } else if (cc_text_equal(ready->status, "True")) {
        ret->is_done = true;
        state_of(change)->pod = cc_arena_strdup(&change->app->arena, status->pod_name);
        change->result = change->app->arguments.command == KC_CREATE
                             ? "is ready"
                             : cc_arena_printf(&change->app->arena, "is ready: pod/%s", status->pod_name);
    } else if (*status->set_name) {
        kc_progress_add_transfers(change->app, status->set_name, ret);
    }
    cc_object_unref(object);
    return rc;
}

int kc_claim(struct kc_app *app, struct cc_err *err) {
    const struct kc_arguments *arguments = &app->arguments;
    struct claim_state *state = CC_ARENA_ARRAY(&app->arena, struct claim_state, 1);
    const struct kc_change_kind kind = {.resource = &cc_cocoonclaim_resource,
                                        .type = KC_CLAIM_TYPE,
                                        .write = create,
                                        .probe = probe,
                                        .ctx = (const void *)&state};
    bool is_create = arguments->command == KC_CREATE;
    const char *pool = is_create ? arguments->create.pool : arguments->names[0];
    bool runs_command = arguments->claim.command && !arguments->dry_run;

    kc_new_sandbox_init(app, &state->sandbox, kind.resource, is_create ? arguments->names[0] : NULL, pool);
    json_t *manifest cc_cleanup(cc_json_decref_p) =
        kc_sandbox_manifest(app, kind.resource, state->sandbox.name, kc_own_labels(&arguments->labels),
                            kc_claim_spec(arguments, pool, cc_now_wall()));

    state->sandbox.manifest = manifest;
    /* Standard output belongs to the command. */
    if (runs_command)
        app->out = app->progress;
    int rc = kc_apply(app, &kind, &state->sandbox.name, 1, err);
    if (rc == 0 && runs_command)
        rc = kc_local_exec(app, state->pod, NULL, err);
    if (rc != 0 || runs_command)
        kc_new_sandbox_discard(app, &state->sandbox, rc == CC_CANCELED || rc == CC_TIMEOUT || is_create);
    return rc;
}
