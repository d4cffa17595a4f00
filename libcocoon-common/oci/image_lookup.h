/* Finds a namespace's image in the snapshot registry. */
#ifndef CC_OCI_IMAGE_LOOKUP_H
#define CC_OCI_IMAGE_LOOKUP_H

#include "oci/image_grants.h"
#include "oci/registry.h"

/* The image's repository relative to the snapshot registry, borrowed from ref; NULL if it lies elsewhere. Those of VMs
 * count as elsewhere, since a response would tell whether another namespace's guest exists. */
const char *cc_image_own_repository(const struct cc_image_ref *ref, const struct cc_registry_base *own);

/* A name without a host means the first that exists of the namespace's own image, the shared one, the one directly
 * below the snapshot registry, and Docker Hub's. In the first three cases *ref becomes the full name, in the arena. A
 * name in another namespace's folder becomes that without a request. Any other *ref stays.
 * Errors: those of the registry, because an outage must not select a stranger's image. */
CC_YIELDS CC_MUST_USE int cc_image_look_up(const struct cc_registry *registry, const struct cc_registry_base *own,
                                           const char *namespace, struct cc_arena *arena, struct cc_image_ref *ref,
                                           struct cc_err *err);

#endif
