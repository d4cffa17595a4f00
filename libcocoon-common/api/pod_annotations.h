/* Which annotations outside cocoonstack.io the daemons read of a Pod. Pure. */
#ifndef CC_API_POD_ANNOTATIONS_H
#define CC_API_POD_ANNOTATIONS_H

#include <jansson.h>

/* cc_read_annotations_fn: those from its set's spec.podMetadata, which the operator compares, and those that a fieldRef
 * of its environment names. */
void cc_pod_add_read_annotations(const json_t *pod, json_t *keys);

#endif
