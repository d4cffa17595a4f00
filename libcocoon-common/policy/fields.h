/* What the decoders of this folder share. Pure. */
#ifndef CC_POLICY_FIELDS_H
#define CC_POLICY_FIELDS_H

#include "base/json.h"
#include "kube/object.h"

#define CC_FIELD_OBJECT (1U << JSON_OBJECT)
#define CC_FIELD_ARRAY (1U << JSON_ARRAY)
#define CC_FIELD_STRING (1U << JSON_STRING)
#define CC_FIELD_INTEGER (1U << JSON_INTEGER)

struct cc_field {
    const char *name; /* NULL ends a list */
    unsigned types;   /* CC_FIELD_* */
};

/* INVALID unless json is an object whose fields are all listed, and are null or of a listed type. what: its name, for
 * the message. A field that a later Kubernetes adds may narrow a rule, so ignoring it could allow too much. */
CC_MUST_USE int cc_fields_check(const json_t *json, const char *what, const struct cc_field *fields,
                                struct cc_err *err);

/* Gives a zeroed object one reference and its name, namespace, uid and resource_version, also from a placeholder. */
void cc_fields_identify(const json_t *json, struct cc_object *object);

#endif
