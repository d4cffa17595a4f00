/* `kubectl cocoon snapshot SET|pod/POD [NAME]`: creates a CocoonSnapshot. */
#include "commands/take_snapshot.h"

#include <string.h>

#include "aio/fiber.h"
#include "api/cocoonsnapshot.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster/builds.h"
#include "cluster/cluster.h"
#include "commands/commands.h"
#include "meta/deferred_check.h"

#define NAME_BYTES_MAX 253
#define NAME_WAITS_MAX 10
#define TIME_SUFFIX_BYTES (sizeof "-20260830-120000" - 1)

/* "demo-20260830-120000", in UTC. */
static const char *default_name(const char *source, struct cc_wall now, struct cc_arena *arena) {
    char time[CC_RFC3339_BYTES];
    size_t length = strnlen(source, NAME_BYTES_MAX - TIME_SUFFIX_BYTES);

    /* A cut may end on a dot, which no dash may follow. */
    length -= source[length - 1] == '.';
    cc_rfc3339_seconds(now, time);
    return cc_arena_printf(arena, "%.*s-%.4s%.2s%.2s-%.2s%.2s%.2s", (int)length, source, time, time + 5, time + 8,
                           time + 11, time + 14, time + 17);
}

int kc_snapshot_probe(void *ctx, struct kc_progress *ret, struct cc_err *err) {
    struct kc_change *change = (struct kc_change *)ctx;
    const struct cc_object *object = NULL;
    int rc = kc_get(change->app, &cc_cocoonsnapshot_resource, change->name, &object, err);

    if (rc != 0)
        return rc;
    const struct cc_cocoonsnapshot *snapshot = cc_cocoonsnapshot_of(object);
    const char *message = cc_cocoonsnapshot_message(snapshot);
    snprintf(ret->text, sizeof ret->text, "%s: %s%s%s", change->name,
             cc_text_or(snapshot->status.phase, "waiting for the operator"), *message ? ", " : "", message);
    ret->is_done = cc_cocoonsnapshot_is_ready(snapshot) ||
                   (snapshot->allows_local_capture && cc_snapshot_has_local_capture(&snapshot->status));
    if (cc_object_is_deleting(&object->meta))
        rc = cc_err_set(err, CC_INVALID, "stopped waiting: CocoonSnapshot %s is being deleted", change->name);
    else if (cc_text_equal(snapshot->status.phase, CC_SNAPSHOT_FAILED))
        rc = cc_err_set(err, CC_INVALID, "CocoonSnapshot %s has failed: %s", change->name, message);
    cc_object_unref(object);
    return rc;
}

int kc_snapshot_create(struct kc_change *change, bool is_for_fork, struct cc_err *err) {
    struct kc_app *app = change->app;
    const struct kc_arguments *arguments = &app->arguments;
    const struct cc_kube_resource *source = arguments->source_is_pod ? &cc_pod_resource : &cc_cocoonset_resource;
    struct cc_kube_ref source_ref = kc_ref(app, source, arguments->names[0]);
    struct cc_kube_ref ref = kc_ref(app, &cc_cocoonsnapshot_resource, change->name);
    json_t *object cc_cleanup(cc_json_decref_p) = json_pack(
        "{s:s, s:s, s:{s:s}, s:{s:{s:s, s:s}}}", "apiVersion", ref.resource->api_version, "kind", ref.resource->kind,
        "metadata", "name", change->name, "spec", "source", "kind", source->kind, "name", source_ref.name);
    /* A snapshot of a misspelt name would wait for its source forever. */
    int rc = cc_kube_get(&app->kube, &source_ref, NULL, err);

    if (rc != 0 && rc != CC_DENIED)
        return rc;
    if (is_for_fork) {
        cc_json_set_new(cc_json_member(object, "metadata"), "annotations", json_pack("{s:s}", CC_KEY_FOR_FORK, "true"));
        cc_json_set_bool(cc_json_member(object, "spec"), "allowLocalCapture", true);
    }
    if (arguments->ttl_s > 0)
        cc_json_set_int(cc_json_member(object, "spec"), "ttlSecondsAfterFinished", arguments->ttl_s);
    change->result = arguments->wait ? "is ready to use" : "is being taken";
    rc = cc_kube_create(&app->kube, &ref, object, &change->object, err);
    /* Without a response, a snapshot with that name may be an earlier one, so no deletion is advised. */
    change->outcome =
        rc != 0 ? cc_arena_printf(&app->arena, "`kubectl cocoon snapshots -n %s` shows the snapshot %s.",
                                  app->namespace, change->name)
                : cc_arena_printf(&app->arena,
                                  "CocoonSnapshot %s is still being taken, and may include what the guest does from "
                                  "now on. To cancel it, run `kubectl cocoon delete -n %s snapshot/%s`.",
                                  change->name, app->namespace, change->name);
    if (rc == CC_EXISTS)
        return cc_err_set(err, CC_EXISTS, "CocoonSnapshot %s already exists; give another name, or delete it first",
                          change->name);
    if (rc == CC_NOT_FOUND)
        return cc_err_set(err, CC_NOT_FOUND,
                          "cannot create CocoonSnapshot %s in namespace %s: its CRD is not installed; "
                          "`kubectl cocoon doctor` names the remedy",
                          change->name, app->namespace);
    return rc;
}

/* Another snapshot of the source may have been taken in the same second. */
CC_YIELDS static int create_with_default_name(struct kc_change *change, struct cc_err *err) {
    int rc = kc_snapshot_create(change, false, err);

    for (int waits = 0; rc == CC_EXISTS && waits < NAME_WAITS_MAX; waits++) {
        if (cc_sleep_ms(1000 - cc_now_wall().ns / CC_NS_PER_MS % 1000, err) != 0)
            return err->code;
        change->name = default_name(change->app->arguments.names[0], cc_now_wall(), &change->app->arena);
        rc = kc_snapshot_create(change, false, err);
    }
    return rc;
}

CC_YIELDS static int create(struct kc_change *change, struct cc_err *err) {
    struct cc_object_list builds cc_cleanup(cc_object_list_done) = {0};

    if (change->app->arguments.name_count == 1)
        return create_with_default_name(change, err);
    cc_ignore(kc_builds_list(change->app, change->name, &builds, &(struct cc_err){0}),
              "taking a snapshot needs no right to list them");
    /* The snapshot's memory would be handed out in place of that build. */
    if (kc_builds_current(&builds, change->name))
        return cc_err_set(err, CC_EXISTS, "%s is the name of a build; give another name, or delete it first",
                          change->name);
    return kc_snapshot_create(change, false, err);
}

int kc_take_snapshot(struct kc_app *app, struct cc_err *err) {
    static const struct kc_change_kind kind = {
        .resource = &cc_cocoonsnapshot_resource, .type = KC_SNAPSHOT_TYPE, .write = create, .probe = kc_snapshot_probe};
    const struct kc_arguments *arguments = &app->arguments;
    const char *name =
        arguments->name_count > 1 ? arguments->names[1] : default_name(arguments->names[0], cc_now_wall(), &app->arena);

    return kc_apply(app, &kind, &name, 1, err);
}
