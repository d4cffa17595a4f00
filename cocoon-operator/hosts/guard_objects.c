#include "hosts/guard_objects.h"

#include <inttypes.h>
#include <string.h>

#include "base/json.h"
#include "base/text.h"

#define HOST_BYTES_MAX 49 /* 63, less the longer prefix */
#define HOST_BYTES_KEPT 32

const char *op_guard_name(enum op_guard_role role, const char *host, struct cc_arena *arena) {
    const char *prefix = role == OP_ROLE_GUARD ? "cocoon-guard-" : "cocoon-sensor-";
    if (strlen(host) <= HOST_BYTES_MAX)
        return cc_arena_printf(arena, "%s%s", prefix, host);
    /* A part of a DNS name may not begin with a hyphen. */
    int kept = HOST_BYTES_KEPT - (host[HOST_BYTES_KEPT - 1] == '.');
    return cc_arena_printf(arena, "%s%.*s-%016" PRIx64, prefix, kept, host, cc_text_hash(host, 0));
}

static json_t *copy_of(const json_t *object) {
    return json_is_object(object) ? json_deep_copy(object) : json_object();
}

/* `kubectl drain` refuses to start while a pod has no controller. */
static json_t *new_object(const json_t *template, const char *api_version, const char *kind, const char *name,
                          json_t *take_spec) {
    const json_t *from = cc_json_path(template, "template", "metadata", NULL);
    const char *uid = cc_text_or(cc_json_text(cc_json_member(template, "metadata"), "uid"), "");
    const char *owner = cc_text_or(cc_json_text(cc_json_member(template, "metadata"), "name"), "");
    json_t *labels = copy_of(cc_json_member(from, "labels"));
    return json_pack("{s:s,s:s,s:{s:s,s:o,s:o,s:[{s:s,s:s,s:s,s:s,s:b}]},s:o}", "apiVersion", api_version, "kind", kind,
                     "metadata", "name", name, "labels", labels, "annotations",
                     copy_of(cc_json_member(from, "annotations")), "ownerReferences", "apiVersion", "v1", "kind",
                     "PodTemplate", "name", owner, "uid", uid, "controller", 1, "spec", take_spec);
}

static json_t *with_guard_label(json_t *object, const char *name) {
    cc_json_set_text(cc_json_path(object, "metadata", "labels", NULL), OP_KEY_GUARD, name);
    return object;
}

json_t *op_template_pod(const json_t *template, const char *name) {
    return new_object(template, "v1", "Pod", name, copy_of(cc_json_path(template, "template", "spec", NULL)));
}

json_t *op_guard_pod(const json_t *template, const char *name, const char *host) {
    json_t *pod = with_guard_label(op_template_pod(template, name), name);
    json_t *spec = cc_json_member(pod, "spec");
    cc_json_set_text(spec, "nodeName", host);
    /* Karpenter ignores a pod that tolerates every taint. */
    cc_json_set_new(spec, "tolerations", json_pack("[{s:s,s:s}]", "operator", "Exists", "effect", "NoExecute"));
    return pod;
}

json_t *op_guard_budget(const json_t *template, const char *name) {
    json_t *spec = json_pack("{s:i,s:{s:{s:s}}}", "minAvailable", 1, "selector", "matchLabels", OP_KEY_GUARD, name);
    return with_guard_label(new_object(template, "policy/v1", "PodDisruptionBudget", name, spec), name);
}
