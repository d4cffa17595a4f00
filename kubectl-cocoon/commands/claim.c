/* `kubectl cocoon claim POOL [-- COMMAND...]`: creates a CocoonClaim, and deletes it after a failure or the command. */
#include "commands/commands.h"

#include <inttypes.h>

#include "aio/fiber.h"
#include "api/cocoonclaim.h"
#include "args/credentials.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster/apply.h"
#include "cluster/cluster.h"
#include "cluster/kubectl_exec.h"
#include "cluster/set_progress.h"
#include "commands/own_values.h"
#include "view/output.h"

#define FIRST_POLL_MS 10
#define NAME_SUFFIX_VALUES (UINT64_C(1) << 48)

struct claim_state {
    bool may_exist;
    const char *pod;
};

static struct claim_state *state_of(const struct kc_change *change) {
    return *(struct claim_state *const *)change->ctx;
}

/* New reference; NULL = none. */
static json_t *build_credentials(struct kc_app *app) {
    struct cc_strmap secrets = kc_replaced_credentials(&app->arguments.credential, &app->arena);
    json_t *list = secrets.count > 0 ? json_array() : NULL;

    for (size_t i = 0; i < secrets.count; i++)
        cc_json_append_new(
            list, json_pack("{s:s, s:s}", "domain", secrets.items[i].key, "secretName", secrets.items[i].value));
    return list;
}

/* New reference. */
static json_t *build_spec(struct kc_app *app) {
    json_t *spec = json_pack("{s:{s:s}, s:o, s:o*}", "poolRef", "name", app->arguments.names[0], "podLabels",
                             kc_own_labels(&app->arguments.claim), "credentials", build_credentials(app));

    kc_own_variables_add(&app->arguments.claim, spec);
    return spec;
}

CC_YIELDS static int create(struct kc_change *change, struct cc_err *err) {
    struct kc_app *app = change->app;
    struct cc_kube_ref ref = kc_ref(app, &cc_cocoonclaim_resource, change->name);
    json_t *object cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s, s:s, s:{s:s}, s:o}", "apiVersion", ref.resource->api_version, "kind", ref.resource->kind,
                  "metadata", "name", change->name, "spec", build_spec(app));

    kc_mark_created_by(app, object);
    /* An interrupt waits for the response, or the deletion could overtake the creation. */
    CC_SHIELD_MS(KC_CALL_MS);
    int rc = cc_kube_create(&app->kube, &ref, object, &change->object, err);
    state_of(change)->may_exist = !app->arguments.dry_run && rc != CC_DENIED && rc != CC_INVALID;
    change->result = "created";
    if (rc == CC_NOT_FOUND)
        return cc_err_set(err, CC_NOT_FOUND,
                          "cannot create a CocoonClaim in namespace %s: the namespace or the CRD is missing; "
                          "`kubectl cocoon doctor` checks the CRDs",
                          app->namespace);
    return rc;
}

CC_YIELDS static int probe(void *ctx, struct kc_progress *ret, struct cc_err *err) {
    struct kc_change *change = (struct kc_change *)ctx;
    const struct cc_object *object = NULL;

    ret->poll_ms = ret->poll_ms == 0 ? FIRST_POLL_MS : ret->poll_ms + ret->poll_ms / 2;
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
    } else if (cc_text_equal(ready->status, "True") && change->app->arguments.credential.replacement_count > 0 &&
               !status->are_credentials_replaced) {
        rc = cc_err_set(
            err, CC_UNSUPPORTED,
            "--credential was ignored for CocoonClaim %s; upgrade the operator and its CRDs to 0.5.0 or later",
            change->name);
    } else if (cc_text_equal(ready->status, "True")) {
        ret->is_done = true;
        state_of(change)->pod = cc_arena_strdup(&change->app->arena, status->pod_name);
        change->result = cc_arena_printf(&change->app->arena, "is ready: pod/%s", status->pod_name);
    } else if (*status->set_name && ret->poll_ms >= KC_WAIT_POLL_MS) {
        kc_progress_add_transfers(change->app, status->set_name, ret);
    }
    cc_object_unref(object);
    return rc;
}

/* A failure is printed here, so that it does not hide the error that led to the deletion. */
CC_YIELDS static void release(struct kc_app *app, const char *name, bool is_interrupted) {
    struct cc_kube_ref ref = kc_ref(app, &cc_cocoonclaim_resource, name);
    struct cc_err why = {0};

    CC_SHIELD_MS(KC_CALL_MS);
    int rc = cc_kube_delete(&app->kube, &ref, &(struct cc_kube_delete_options){.grace_s = -1}, &why);
    if (rc == 0 && is_interrupted)
        fprintf(app->progress, "CocoonClaim %s is deleted.\n", name);
    if (rc == 0 || rc == CC_NOT_FOUND)
        return;
    fprintf(app->progress, "%s\nThe claim may be left; run `kubectl delete -n %s cocoonclaim %s`\n",
            kc_error_text(&why, &app->arena), app->namespace, name);
    if (app->exit_code == 0)
        app->exit_code = 1;
}

int kc_claim(struct kc_app *app, struct cc_err *err) {
    struct claim_state *state = CC_ARENA_ARRAY(&app->arena, struct claim_state, 1);
    const struct kc_change_kind kind = {.resource = &cc_cocoonclaim_resource,
                                        .type = KC_CLAIM_TYPE,
                                        .write = create,
                                        .probe = probe,
                                        .ctx = (const void *)&state};
    /* Not generateName: the claim must be found even if the response is lost. */
    const char *name =
        cc_arena_printf(&app->arena, "%s-%012" PRIx64, app->arguments.names[0], cc_random_below(NAME_SUFFIX_VALUES));
    bool runs_command = app->arguments.claim.command && !app->arguments.dry_run;

    /* Standard output belongs to the command. */
    if (runs_command)
        app->out = app->progress;
    int rc = kc_apply(app, &kind, &name, 1, err);
    if (rc == 0 && runs_command)
        rc = kc_kubectl_exec(app, state->pod, &app->exit_code, err);
    if (state->may_exist && (rc != 0 || runs_command))
        release(app, name, rc == CC_CANCELED || rc == CC_TIMEOUT);
    return rc;
}
