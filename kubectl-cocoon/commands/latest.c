#include "commands/latest.h"

#include <inttypes.h>
#include <string.h>

#include "aio/fiber.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster/cluster.h"
#include "commands/take_snapshot.h"
#include "meta/keys.h"

const char *kc_latest_set_of(const char *name, struct cc_arena *arena) {
    return cc_text_ends_with(name, KC_LATEST_SUFFIX)
               ? cc_arena_strndup(arena, name, strlen(name) - strlen(KC_LATEST_SUFFIX))
               : NULL;
}

static bool is_left_by_deletion(const struct cc_cocoonsnapshot *snapshot) {
    return cc_text_equal(cc_strmap_text(&snapshot->base.meta.labels, CC_KEY_SNAPSHOT_KIND), CC_KIND_DELETED);
}

int kc_latest_copy(struct kc_app *app, const char *set_name, const char **ret_name, struct cc_err *err) {
    struct kc_change change = {.app = app, .name = cc_arena_printf(&app->arena, "latest-%016" PRIx64, cc_random())};
    struct cc_kube_ref ref = kc_ref(app, &cc_cocoonsnapshot_resource, change.name);
    json_t *object cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s, s:s, s:{s:s}, s:{s:{s:s, s:s}, s:I}}", "apiVersion", ref.resource->api_version, "kind",
                  ref.resource->kind, "metadata", "name", change.name, "spec", "source", "kind", CC_SOURCE_LATEST,
                  "name", set_name, "ttlSecondsAfterFinished", (json_int_t)app->arguments.ttl_s);
    int rc = cc_kube_create(&app->kube, &ref, object, NULL, err);

    if (rc == CC_DENIED || rc == CC_NOT_FOUND)
        return cc_err_wrap(err, "read %s:latest (or name a snapshot that `kubectl cocoon snapshots %s` lists)",
                           set_name, set_name);
    *ret_name = change.name;
    return rc != 0 ? rc : kc_wait(app, cc_now_mono(), kc_snapshot_probe, &change, err);
}

int kc_latest_find_original(struct kc_app *app, const struct cc_cocoonsnapshot *copy, const char **ret,
                            struct cc_err *err) {
    struct cc_object_list snapshots cc_cleanup(cc_object_list_done) = {0};
    const char *selector = cc_arena_printf(&app->arena, CC_KEY_SET_NAME "=%s", copy->source_name);
    int rc = kc_list_if_allowed(app, &cc_cocoonsnapshot_resource, selector, &snapshots, err);

    for (size_t i = 0; i < snapshots.count; i++) {
        const struct cc_cocoonsnapshot *found = cc_cocoonsnapshot_of(snapshots.items[i]);

        if (is_left_by_deletion(found) && !cc_object_is_deleting(&found->base.meta) && found->status.member_count > 0 &&
            !cc_text_equal(found->status.phase, CC_SNAPSHOT_FAILED) &&
            cc_text_equal(found->status.members[0].source_digest, copy->status.members[0].source_digest))
            *ret = cc_arena_strdup(&app->arena, found->base.meta.name);
    }
    return rc;
}
