#include "kube/lean_meta.h"

#include <string.h>

#include "base/json.h"

static bool is_own(const char *key) {
    const char *domain = strstr(key, "cocoonstack.io/");
    return domain && (domain == key || domain[-1] == '.');
}

static size_t foreign_bytes(json_t *annotations) {
    size_t bytes = 0;
    const char *key;
    json_t *value;

    json_object_foreach (annotations, key, value)
        bytes += is_own(key) ? 0 : strlen(key) + json_string_length(value);
    return bytes;
}

int cc_lean_meta_decode(const json_t *json, cc_read_annotations_fn add_read, struct cc_arena *arena,
                        struct cc_object_meta *ret, struct cc_err *err) {
    json_t *metadata = cc_json_member(json, "metadata"), *annotations = cc_json_member(metadata, "annotations");

    if (foreign_bytes(annotations) <= CC_FOREIGN_ANNOTATION_BYTES_MAX)
        return cc_object_meta_decode(json, arena, ret, err);

    json_t *read cc_cleanup(cc_json_decref_p) = json_object();
    json_t *lean cc_cleanup(cc_json_decref_p) = json_copy((json_t *)json); /* shallow */
    json_t *kept = json_object(), *value;
    const char *key;

    if (add_read)
        add_read(json, read);
    json_object_foreach (annotations, key, value) {
        if (is_own(key) || json_object_get(read, key))
            json_object_set_nocheck(kept, key, value);
    }
    cc_json_set_new(lean, "metadata", json_copy(metadata));
    cc_json_set_new(cc_json_member(lean, "metadata"), "annotations", kept);
    return cc_object_meta_decode(lean, arena, ret, err);
}
