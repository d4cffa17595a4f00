#include "policy/fields.h"

#include "base/text.h"

int cc_fields_check(const json_t *json, const char *what, const struct cc_field *fields, struct cc_err *err) {
    const char *name;
    json_t *value;

    if (!json_is_object(json))
        return cc_err_set(err, CC_INVALID, "%s is not an object", what);
    json_object_foreach ((json_t *)json, name, value) {
        const struct cc_field *field = fields;
        while (field->name && !cc_text_equal(field->name, name))
            field++;
        if (!field->name)
            return cc_err_set(err, CC_INVALID, "%s has the unsupported field \"%s\"", what, name);
        if (!json_is_null(value) && !(field->types & 1U << json_typeof(value)))
            return cc_err_set(err, CC_INVALID, "field \"%s\" of %s has the wrong type", name, what);
    }
    return 0;
}

void cc_fields_identify(const json_t *json, struct cc_object *object) {
    const json_t *metadata = cc_json_member(json, "metadata");

    object->references = 1;
    object->meta.name = cc_json_text_dup(metadata, "name", &object->arena);
    object->meta.namespace = cc_json_text_dup(metadata, "namespace", &object->arena);
    object->meta.uid = cc_json_text_dup(metadata, "uid", &object->arena);
    object->meta.resource_version = cc_json_text_dup(metadata, "resourceVersion", &object->arena);
}
