/* The chart's Deployments whose tokens are too strong for a VM host: the operator, the activator and the E2B server.
 * Pure. */
#ifndef CC_META_COMPONENTS_H
#define CC_META_COMPONENTS_H

#include <jansson.h>
#include <stdbool.h>

#define CC_COMPONENT_LABEL "app.kubernetes.io/name"
#define CC_COMPONENT_OPERATOR "cocoon-operator"
#define CC_COMPONENT_ACTIVATOR "cocoon-activator"
#define CC_COMPONENT_E2B "cocoon-e2b"
/* Selects their pods and ReplicaSets in the release's namespace. */
#define CC_COMPONENT_SELECTOR                                                                                          \
    CC_COMPONENT_LABEL " in (" CC_COMPONENT_OPERATOR "," CC_COMPONENT_ACTIVATOR "," CC_COMPONENT_E2B ")"

/* Whether a ReplicaSet would count the pod: it has not ended, and is not being deleted. */
bool cc_component_pod_is_live(const json_t *pod);

#endif
