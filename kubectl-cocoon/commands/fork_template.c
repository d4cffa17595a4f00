#include "commands/fork_template.h"

#include "aio/fiber.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster/builds.h"
#include "cluster/cluster.h"
#include "commands/latest.h"
#include "meta/fork.h"
#include "meta/kept_program.h"
#include "meta/keys.h"
#include "meta/lost_vms.h"

static bool is_set_spec(const json_t *spec) {
    return json_is_object(cc_json_member(spec, "agent"));
}

/* *ret stays NULL if there is no such object. name may be NULL. */
CC_YIELDS static int get_if_present(struct kc_app *app, const struct cc_kube_resource *resource, const char *name,
                                    json_t **ret, struct cc_err *err) {
    struct cc_kube_ref ref = kc_ref(app, resource, name);
    int rc = name && cc_name_is_dns1123_subdomain(name) ? cc_kube_get(&app->kube, &ref, ret, err) : 0;

    return rc == CC_NOT_FOUND ? 0 : rc;
}

static bool is_discarded(const struct cc_cocoonsnapshot *snapshot) {
    return cc_text_equal(cc_strmap_text(&snapshot->base.meta.labels, CC_KEY_SNAPSHOT_KIND), CC_KIND_DISCARDED);
}

/* A later set of that name may be another user's, with wider network rules. 0.7.0 recorded no UID, and both times are
 * the API server's. */
static bool has_discarded(const struct cc_object_meta *set, const struct cc_object_meta *snapshot) {
    const char *uid = cc_strmap_text(&snapshot->annotations, CC_KEY_SET_UID);

    return *uid ? cc_text_equal(uid, set->uid) : set->creation.ns <= snapshot->creation.ns;
}

/* The guest's own, which the operator has put into the recorded spec. An edit may have stated one that no host has. */
static void take_size(json_t *options, const json_t *recorded) {
    static const char *const keys[] = {"resources", "storage"};

    for (size_t i = 0; json_is_object(recorded) && i < CC_ARRAY_LENGTH(keys); i++) {
        json_object_del(options, keys[i]);
        if (cc_json_member(recorded, keys[i]))
            cc_json_set_new(options, keys[i], json_deep_copy(cc_json_member(recorded, keys[i])));
    }
}

static void take_sizes(json_t *spec, const json_t *recorded) {
    const json_t *toolboxes = cc_json_member(spec, "toolboxes"), *earlier = cc_json_member(recorded, "toolboxes");

    take_size(cc_json_member(spec, "agent"), cc_json_member(recorded, "agent"));
    for (size_t i = 0; i < json_array_size(toolboxes); i++)
        for (size_t k = 0; k < json_array_size(earlier); k++)
            if (json_equal(cc_json_member(json_array_get(toolboxes, i), "name"),
                           cc_json_member(json_array_get(earlier, k), "name")))
                take_size(json_array_get(toolboxes, i), json_array_get(earlier, k));
}

/* While the set that has discarded the guest lives, the fork gets its present network rules and time limit. *ret stays
 * NULL if that set is gone. */
CC_YIELDS static int derive_discarded(struct kc_app *app, const struct kc_named_snapshot *named, json_t **ret,
                                      struct cc_err *err) {
    const struct cc_cocoonsnapshot *snapshot = named->object;
    json_t *set cc_cleanup(cc_json_decref_p) = NULL;
    json_t *claim cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_object_meta meta = {0};
    int rc = get_if_present(app, &cc_cocoonset_resource, snapshot->status.set_name, &set, err);

    if (rc == 0 && set)
        rc = cc_object_meta_decode(set, &app->arena, &meta, err);
    if (rc != 0 || !is_set_spec(cc_json_member(set, "spec")) || !has_discarded(&meta, &snapshot->base.meta))
        return rc;
    rc = get_if_present(app, &cc_cocoonclaim_resource, cc_limited_claim_of(&meta), &claim, err);
    if (rc != 0)
        return rc;
    cc_kept_program_apply(&snapshot->base.meta, cc_json_member(set, "spec"));
    take_sizes(cc_json_member(set, "spec"), cc_json_path(named->json, "status", "setSpec", NULL));
    struct cc_fork_source source = {.snapshot = &snapshot->status,
                                    .snapshot_name = snapshot->base.meta.name,
                                    .spec = cc_json_member(set, "spec"),
                                    .set = &meta,
                                    .claim = claim};

    *ret = cc_fork_template(&source, cc_now_wall());
    return 0;
}

CC_YIELDS static int derive(struct kc_app *app, const struct kc_named_snapshot *snapshot, json_t **ret,
                            struct cc_err *err) {
    const char *name = snapshot->object->base.meta.name, *set_name = snapshot->object->status.set_name;
    json_t *set cc_cleanup(cc_json_decref_p) = NULL;
    json_t *claim cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_object_meta meta = {0};
    /* The set of a lost VM is in the status unless it was gone. One that has its name now may be another user's. */
    bool is_lost =
        kc_snapshot_is_of_latest(snapshot->object) || is_discarded(snapshot->object) ||
        cc_text_equal(cc_strmap_text(&snapshot->object->base.meta.labels, CC_KEY_SNAPSHOT_KIND), CC_KIND_LOST);
    int rc = get_if_present(app, &cc_cocoonset_resource, is_lost ? NULL : set_name, &set, err);

    if (rc == 0 && set)
        rc = cc_object_meta_decode(set, &app->arena, &meta, err);
    if (rc == 0 && set)
        rc = get_if_present(app, &cc_cocoonclaim_resource, cc_limited_claim_of(&meta), &claim, err);
    if (rc != 0)
        return rc;
    const json_t *recorded = cc_json_path(snapshot->json, "status", "setSpec", NULL);
    struct cc_fork_source source = {.snapshot = &snapshot->object->status,
                                    .snapshot_name = name,
                                    .spec = is_set_spec(recorded) ? recorded : cc_json_member(set, "spec"),
                                    .set = set ? &meta : NULL,
                                    .claim = claim};

    if (!is_set_spec(source.spec))
        return cc_err_set(
            err, CC_NOT_FOUND,
            "cannot fork CocoonSnapshot %s: it has no status.setSpec, and %s; write a CocoonSet with "
            "spec.fromSnapshot: %s and the image, os and backend of the snapshot's status.members",
            name, *set_name ? cc_arena_printf(&app->arena, "CocoonSet %s is gone", set_name) : "its pod had no set",
            name);
    if (!set)
        fprintf(app->progress,
                "Warning: CocoonSnapshot %s has no status.forkTemplate, and its set is gone; if that set "
                "was claimed, forks lack the claim's labels and variables\n",
                name);
    *ret = cc_fork_template(&source, cc_now_wall());
    return 0;
}

/* *ret stays NULL if no spec can be made. */
static void derive_closed(struct kc_app *app, const struct cc_cocoonsnapshot *snapshot, json_t **ret) {
    json_t *spec cc_cleanup(cc_json_decref_p) = kc_latest_closed_spec(snapshot);
    struct cc_fork_source source = {
        .snapshot = &snapshot->status, .snapshot_name = snapshot->base.meta.name, .spec = spec};

    if (!spec)
        return;
    cc_kept_program_apply(&snapshot->base.meta, spec);
    fprintf(app->progress,
            "Warning: the spec of the deleted set %s is no longer known, so the new set has only its image, and allows "
            "no network traffic; to change that, edit spec.egress and spec.denyIngress\n",
            snapshot->status.set_name);
    *ret = cc_fork_template(&source, cc_now_wall());
}

static void drop_secret_variables(json_t *agent, const char *key) {
    json_t *list = cc_json_member(agent, key);

    for (size_t i = json_array_size(list); i-- > 0;) {
        const json_t *item = json_array_get(list, i);

        if (cc_json_member(item, "secretRef") || cc_json_path(item, "valueFrom", "secretKeyRef", NULL))
            json_array_remove(list, i);
    }
    if (json_array_size(list) == 0)
        json_object_del(agent, key);
}

/* The specs of kept steps, and of builds up to 0.8.0, name the build's own Secrets. */
static void drop_secrets(json_t *spec) {
    const json_t *domains = cc_json_path(spec, "egress", "domains", NULL);

    for (size_t i = 0; i < json_array_size(domains); i++)
        json_object_del(json_array_get(domains, i), "credential");
    drop_secret_variables(cc_json_member(spec, "agent"), "env");
    drop_secret_variables(cc_json_member(spec, "agent"), "envFrom");
}

int kc_fork_template(struct kc_app *app, const struct kc_named_snapshot *snapshot, json_t **ret, struct cc_err *err) {
    const char *name = snapshot->object->base.meta.name;
    json_t *recorded = cc_json_path(snapshot->json, "status", "forkTemplate", NULL);

    if (snapshot->object->status.member_count == 0)
        return cc_err_set(err, CC_UNAVAILABLE,
                          "cannot fork CocoonSnapshot %s: its capture has not begun (%s); wait for it with "
                          "`kubectl wait --for=condition=Ready -n %s cocoonsnapshot/%s`",
                          name, cc_text_or(cc_cocoonsnapshot_message(snapshot->object), "waiting for the operator"),
                          app->namespace, name);
    *ret = NULL;
    int rc = is_discarded(snapshot->object) ? derive_discarded(app, snapshot, ret, err) : 0;

    if (rc != 0 || *ret)
        return rc;
    *ret = is_set_spec(cc_json_member(recorded, "spec")) ? json_incref(recorded) : NULL;
    if (!*ret && (kc_snapshot_is_of_latest(snapshot->object) || is_discarded(snapshot->object)) &&
        !is_set_spec(cc_json_path(snapshot->json, "status", "setSpec", NULL)))
        derive_closed(app, snapshot->object, ret);
    rc = *ret ? 0 : derive(app, snapshot, ret, err);
    if (rc == 0 && kc_is_build(&snapshot->object->base.meta))
        drop_secrets(cc_json_member(*ret, "spec"));
    return rc;
}
