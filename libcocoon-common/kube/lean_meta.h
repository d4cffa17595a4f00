/* Metadata without the annotations that no program here reads. Users can put 256 KiB of them on every object. Pure. */
#ifndef CC_KUBE_LEAN_META_H
#define CC_KUBE_LEAN_META_H

#include "kube/object.h"

/* Keys and values of one object's annotations outside cocoonstack.io. Up to this they are not worth a second pass. */
#define CC_FOREIGN_ANNOTATION_BYTES_MAX 1024

/* Adds, as keys of the JSON object `keys`, the annotations outside cocoonstack.io that are read of this object. */
typedef void (*cc_read_annotations_fn)(const json_t *object, json_t *keys);

/* As cc_object_meta_decode. Beyond the limit above, those annotations are left out unless add_read (may be NULL) names
 * them. */
CC_MUST_USE int cc_lean_meta_decode(const json_t *json, cc_read_annotations_fn add_read, struct cc_arena *arena,
                                    struct cc_object_meta *ret, struct cc_err *err);

#endif
