/* What a pod takes from its set's spec.egress, spec.confirmEgress, spec.denyIngress and `ports`. toolbox NULL = an
 * agent. Pure. */
#ifndef CC_META_POD_NETWORK_H
#define CC_META_POD_NETWORK_H

#include <jansson.h>

#include "api/cocoonset.h"

/* Adds to the `metadata` of a merge patch the keys that `present` lacks, as in meta/pod_metadata.h. */
void cc_pod_network_metadata(const struct cc_cocoonset *set, const struct cc_toolbox_spec *toolbox,
                             const struct cc_object_meta *present, json_t *metadata);
/* Gives a pod that is being built those keys, its container's ports and, if it needs one, the node selector. */
void cc_pod_network_build(const struct cc_cocoonset *set, const struct cc_toolbox_spec *toolbox, json_t *pod);
/* Keeps a pod that is being built from being scheduled to a node that cannot install rules. */
void cc_pod_require_firewall(json_t *pod);
/* Like cc_pod_network_metadata, but adds only the domain list and its generation. It needs no agent or toolbox, so it
 * also serves a pod that the spec no longer lists. */
void cc_pod_egress_metadata(const struct cc_cocoonset *set, const char *egress, const struct cc_object_meta *present,
                            json_t *metadata);
/* Whether the pod has the domain list `egress`, and a CC_KEY_EGRESS_GENERATION that was written for that list. */
bool cc_pod_asks_to_confirm(const struct cc_object_meta *pod, const char *egress);

#endif
