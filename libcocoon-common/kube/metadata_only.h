/* Objects of which only the metadata is read. */
#ifndef CC_KUBE_METADATA_ONLY_H
#define CC_KUBE_METADATA_ONLY_H

#include "kube/object.h"

/* A cc_kube_resource's decode. *ret is a reference. It fails as cc_object_meta_decode does. */
CC_MUST_USE int cc_object_decode_metadata(const json_t *json, struct cc_object **ret, struct cc_err *err);

#endif
