/* Objects of which only the metadata is read. */
#ifndef CC_KUBE_METADATA_ONLY_H
#define CC_KUBE_METADATA_ONLY_H

#include "kube/object.h"

/* The `decode` function of a cc_kube_resource for such objects. *ret is a new reference. The errors are those of
 * cc_object_meta_decode. */
CC_MUST_USE int cc_object_decode_metadata(const json_t *json, struct cc_object **ret, struct cc_err *err);

#endif
