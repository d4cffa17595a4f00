#include "api/pod_annotations.h"

#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"

#define KEY_POD_METADATA "cocoonset.cocoonstack.io/pod-metadata" /* meta/keys.h, which is a layer above */
#define FIELD_PREFIX "metadata.annotations['"

static void add_from_set(const json_t *pod, json_t *keys) {
    const char *text = cc_json_text(cc_json_path(pod, "metadata", "annotations", NULL), KEY_POD_METADATA);
    json_t *lists cc_cleanup(cc_json_decref_p) = NULL;

    if (!text || cc_json_parse(text, strlen(text), strlen(text), &lists, NULL) != 0)
        return;
    const json_t *list = cc_json_member(lists, "annotations");
    for (size_t i = 0; i < json_array_size(list); i++)
        json_object_set_nocheck(keys, cc_text_or(json_string_value(json_array_get(list, i)), ""), json_true());
}

static void add_from_environment(const json_t *env, json_t *keys) {
    for (size_t i = 0; i < json_array_size(env); i++) {
        const char *path =
            cc_json_text(cc_json_path(json_array_get(env, i), "valueFrom", "fieldRef", NULL), "fieldPath");
        if (!path || !cc_text_starts_with(path, FIELD_PREFIX))
            continue;
        path += strlen(FIELD_PREFIX);
        char *key cc_cleanup(cc_free_p) = cc_xstrndup(path, strcspn(path, "'"));
        json_object_set_nocheck(keys, key, json_true());
    }
}

void cc_pod_add_read_annotations(const json_t *pod, json_t *keys) {
    const json_t *containers = cc_json_path(pod, "spec", "containers", NULL);

    add_from_set(pod, keys);
    for (size_t i = 0; i < json_array_size(containers); i++)
        add_from_environment(cc_json_member(json_array_get(containers, i), "env"), keys);
}
