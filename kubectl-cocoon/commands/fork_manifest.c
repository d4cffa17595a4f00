#include "commands/fork_manifest.h"

#include "base/json.h"
#include "cluster/new_sandbox.h"
#include "commands/fork_spec.h"
#include "commands/own_values.h"
#include "view/sandboxes.h"

json_t *kc_fork_manifest(const struct kc_app *app, const struct kc_fork_source *source, const json_t *template,
                         const char *name) {
    json_t *manifest = kc_sandbox_manifest(
        app, &cc_cocoonset_resource, name, kc_own_labels(&app->arguments.labels),
        kc_fork_spec(cc_json_member(template, "spec"), source->snapshot.object, name, app->arguments.node));
    json_t *metadata = cc_json_member(manifest, "metadata");
    json_t *annotations = json_pack("{s:s}", KC_KEY_SOURCE, source->shown);

    json_object_update_missing(annotations, cc_json_member(metadata, "annotations"));
    json_object_update_missing(annotations, cc_json_path(template, "metadata", "annotations", NULL));
    cc_json_set_new(metadata, "annotations", annotations);
    return manifest;
}
