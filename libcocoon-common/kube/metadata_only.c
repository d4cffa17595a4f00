#include "kube/metadata_only.h"

#include "base/alloc.h"

int cc_object_decode_metadata(const json_t *json, struct cc_object **ret, struct cc_err *err) {
    struct cc_object *object = CC_NEW(struct cc_object);
    object->references = 1;
    int rc = cc_object_meta_decode(json, &object->arena, &object->meta, err);
    if (rc == 0)
        *ret = object;
    else
        cc_object_unref(object);
    return rc;
}
