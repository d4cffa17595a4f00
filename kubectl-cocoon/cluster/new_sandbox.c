#include "cluster/new_sandbox.h"

#include <inttypes.h>
#include <string.h>

#include "aio/fiber.h"
#include "api/cocoonclaim.h"
#include "base/json.h"
#include "cluster/cluster.h"
#include "cluster/start_progress.h"
#include "kube/refused_fields.h"
#include "meta/fork.h"
#include "view/output.h"

#define NAME_PREFIX_BYTES_MAX 50
#define NAME_SUFFIX_VALUES (UINT64_C(1) << 48)

json_t *kc_sandbox_manifest(const struct kc_app *app, const struct cc_kube_resource *resource, const char *name,
                            json_t *take_labels, json_t *take_spec) {
    json_t *labels cc_cleanup(cc_json_decref_p) = take_labels;
    json_t *manifest =
        json_pack("{s:s, s:s, s:{s:s, s:O*}, s:o}", "apiVersion", resource->api_version, "kind", resource->kind,
                  "metadata", "name", name, "labels", json_object_size(labels) > 0 ? labels : NULL, "spec", take_spec);

    cc_fork_offer_labels(json_object_get(manifest, "metadata"), labels);
    kc_mark_created_by(app, manifest);
    return manifest;
}

/* It does not advise a deletion, which could take the very snapshot along that the new sandbox is to start from. */
static int refuse_name(const struct kc_change *change, const struct cc_kube_resource *holder, struct cc_err *err) {
    return cc_err_set(err, CC_EXISTS, "%s %s already exists, and is not changed; give another name", holder->kind,
                      change->name);
}

/* The API server keeps only the names of one kind apart. */
CC_YIELDS static int check_name_is_free(struct kc_change *change, const struct cc_kube_resource *resource,
                                        struct cc_err *err) {
    bool is_set = resource == &cc_cocoonset_resource;
    struct cc_kube_ref ref =
        kc_ref(change->app, is_set ? &cc_cocoonclaim_resource : &cc_cocoonset_resource, change->name);
    int rc = cc_kube_get(&change->app->kube, &ref, NULL, err);

    if (rc == 0)
        return refuse_name(change, ref.resource, err);
    return rc == CC_NOT_FOUND || rc == CC_DENIED ? 0 : rc;
}

CC_YIELDS static int post(struct kc_change *change, const struct cc_kube_resource *resource, const json_t *manifest,
                          struct cc_err *err) {
    struct cc_kube_ref ref = kc_ref(change->app, resource, change->name);
    json_t *refusal cc_cleanup(cc_json_decref_p) = NULL;
    int rc = cc_kube_create_with_refusal(&change->app->kube, &ref, manifest, &change->object, &refusal, err);

    /* Only an older schema demands that field of a copy. */
    if (rc == CC_INVALID && cc_json_path(manifest, "spec", "copyOf", NULL) &&
        cc_kube_refusal_names(refusal, "spec.agent"))
        return cc_err_set(err, CC_INVALID, KC_CANNOT_COPY);
    if (rc == CC_NOT_FOUND)
        return cc_err_set(err, CC_NOT_FOUND,
                          "cannot create a %s in namespace %s: the namespace or the CRD is missing; "
                          "`kubectl cocoon doctor` checks the CRDs",
                          resource->kind, change->app->namespace);
    return rc == CC_EXISTS ? refuse_name(change, resource, err) : rc;
}

int kc_sandbox_create(struct kc_change *change, const struct cc_kube_resource *resource, const json_t *manifest,
                      struct cc_err *err) {
    int rc = check_name_is_free(change, resource, err);

    return rc != 0 ? rc : post(change, resource, manifest, err);
}

void kc_new_sandbox_init(struct kc_app *app, struct kc_new_sandbox *sandbox, const struct cc_kube_resource *resource,
                         const char *name, const char *prefix) {
    int length = (int)strnlen(prefix, NAME_PREFIX_BYTES_MAX);

    *sandbox = (struct kc_new_sandbox){.resource = resource, .name = name, .has_random_name = !name};
    /* Not generateName: the object must be found even if the response is lost. No dash may follow a dot. */
    if (!name)
        sandbox->name = cc_arena_printf(&app->arena, "%.*s-%012" PRIx64, length - (prefix[length - 1] == '.'), prefix,
                                        cc_random_below(NAME_SUFFIX_VALUES));
}

int kc_new_sandbox_write(struct kc_change *change, struct kc_new_sandbox *sandbox, struct cc_err *err) {
    struct kc_app *app = change->app;
    int rc = sandbox->has_random_name ? 0 : check_name_is_free(change, sandbox->resource, err);

    if (rc != 0)
        return rc;
    /* An interrupt waits for the response, or the deletion could overtake the creation. */
    CC_SHIELD_MS(KC_CALL_MS);
    rc = post(change, sandbox->resource, sandbox->manifest, err);
    change->result = "created";
    if (rc == 0)
        sandbox->uid = cc_json_text_dup(cc_json_member(change->object, "metadata"), "uid", &app->arena);
    /* Without a response, an object with the user's name may be an earlier sandbox. */
    sandbox->is_ours =
        !app->arguments.dry_run && (rc == 0 || (sandbox->has_random_name && rc != CC_DENIED && rc != CC_INVALID));
    if (rc != 0 && !sandbox->is_ours)
        change->outcome = cc_arena_printf(&app->arena, "`kubectl cocoon list -n %s` shows the sandbox %s.",
                                          app->namespace, sandbox->name);
    /* Of two clients that create a claim and a set with one name, at least one finds the other's object here. */
    if (rc == 0 && !sandbox->has_random_name && check_name_is_free(change, sandbox->resource, err) == CC_EXISTS)
        return CC_EXISTS;
    return rc;
}

void kc_new_sandbox_discard(struct kc_app *app, const struct kc_new_sandbox *sandbox, bool is_announced) {
    struct cc_kube_ref ref = kc_ref(app, sandbox->resource, sandbox->name);
    struct cc_err why = {0};

    if (!sandbox->is_ours)
        return;
    CC_SHIELD_MS(KC_CALL_MS);
    int rc =
        cc_kube_delete(&app->kube, &ref, &(struct cc_kube_delete_options){.uid = sandbox->uid, .grace_s = -1}, &why);
    if (rc == 0 && is_announced)
        fprintf(app->progress, "%s %s is deleted.\n", sandbox->resource->kind, sandbox->name);
    if (rc == 0 || cc_kube_is_superseded(&why))
        return;
    fprintf(app->progress, "%s\nThe sandbox may be left; run `kubectl cocoon delete -n %s %s`\n",
            kc_error_text(&why, &app->arena), app->namespace, sandbox->name);
    if (app->exit_code == 0)
        app->exit_code = 1;
}
