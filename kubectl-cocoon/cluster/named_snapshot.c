#include "cluster/named_snapshot.h"

#include "base/json.h"
#include "base/text.h"
#include "cluster/builds.h"
#include "cluster/cluster.h"

void kc_named_snapshot_done(struct kc_named_snapshot *snapshot) {
    json_decref(snapshot->json);
    if (snapshot->object)
        cc_object_unref(&snapshot->object->base);
    *snapshot = (struct kc_named_snapshot){0};
}

int kc_named_snapshot_get(struct kc_app *app, const char *name, struct kc_named_snapshot *ret, struct cc_err *err) {
    struct cc_kube_ref ref = kc_ref(app, &cc_cocoonsnapshot_resource, name);
    struct cc_object *object = NULL;
    int rc = cc_kube_get(&app->kube, &ref, &ret->json, err);

    if (rc == CC_NOT_FOUND)
        return cc_err_set(err, CC_NOT_FOUND,
                          "CocoonSnapshot %s does not exist in namespace %s; `kubectl cocoon snapshots -n %s` lists "
                          "those that do",
                          name, app->namespace, app->namespace);
    if (rc == 0)
        rc = cc_cocoonsnapshot_decode(ret->json, &object, err);
    if (rc != 0)
        return rc;
    ret->object = cc_cocoonsnapshot_of(object);
    if (cc_object_is_deleting(&object->meta))
        return cc_err_set(err, CC_INVALID, "CocoonSnapshot %s is being deleted; name another one", name);
    if (cc_text_equal(ret->object->status.phase, CC_SNAPSHOT_FAILED))
        return cc_err_set(err, CC_INVALID, "CocoonSnapshot %s has failed (%s); name another one", name,
                          cc_cocoonsnapshot_message(ret->object));
    return 0;
}

int kc_named_snapshot_resolve(struct kc_app *app, const char **name, struct cc_err *err) {
    struct cc_kube_ref ref = kc_ref(app, &cc_cocoonsnapshot_resource, *name);
    struct cc_object_list builds cc_cleanup(cc_object_list_done) = {0};
    int rc = cc_kube_get(&app->kube, &ref, NULL, err);

    if (rc == CC_NOT_FOUND)
        rc = kc_builds_list(app, *name, &builds, err);
    const struct cc_object *current = kc_builds_current(&builds, *name);

    if (current)
        *name = cc_arena_strdup(&app->arena, current->meta.name);
    return rc == CC_DENIED || rc == CC_NOT_FOUND ? 0 : rc;
}

int kc_named_snapshot_check(struct kc_app *app, const char *name, struct cc_err *err) {
    struct kc_named_snapshot snapshot cc_cleanup(kc_named_snapshot_done) = {0};
    int rc = kc_named_snapshot_get(app, name, &snapshot, err);

    return rc == CC_DENIED ? 0 : rc;
}
