/* The labels and annotations that a pod takes from its set and that follow an edit in place. Each
 * function adds to the `metadata` object of a merge patch what `present` lacks; for a pod that is being built,
 * `present` is NULL and `metadata` is the pod's. Pure. */
#ifndef CC_META_POD_METADATA_H
#define CC_META_POD_METADATA_H

#include <jansson.h>

#include "api/cocoonset.h"

bool cc_os_can_hibernate(const char *os);

/* `field` is "labels" or "annotations"; the value "" removes the key. */
void cc_pod_metadata_put(json_t *metadata, const struct cc_object_meta *present, const char *field, const char *key,
                         const char *value);
/* What an eviction does to the pod. is_movable: its guest can be hibernated. */
void cc_pod_metadata_disruption(const struct cc_cocoonset *set, bool is_movable, const struct cc_object_meta *present,
                                json_t *metadata);
/* guestAgentTimeoutSeconds, lockRootPassword and the program; on a new pod also that its guest may be a fork. */
void cc_pod_metadata_guest_setup(const struct cc_cocoonset *set, const struct cc_toolbox_spec *toolbox,
                                 const struct cc_object_meta *present, json_t *metadata);
/* Those, snapshotPolicy, connType, probePort and forcePull. toolbox NULL = an agent. */
void cc_pod_metadata_settings(const struct cc_cocoonset *set, const struct cc_toolbox_spec *toolbox,
                              const struct cc_object_meta *present, json_t *metadata);
/* Labels that a user has chosen. The system's own keys are ignored. */
void cc_pod_metadata_labels(const struct cc_strmap *labels, const struct cc_object_meta *present, json_t *metadata);
/* spec.podMetadata. Keys that it had before are removed; the system's own keys are ignored. */
void cc_pod_metadata_custom(const struct cc_cocoonset *set, const struct cc_object_meta *present, json_t *metadata);

#endif
