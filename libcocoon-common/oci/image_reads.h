/* Reads of a name that a user has given as an image.
 *
 * Docker Hub and Quay refuse to read a repository that does not exist. So the port of oci/http_registry.h repeats a
 * refused read with push scope, and a VM that has stored nothing reads as absent. On Quay that creates the repository,
 * which the name of an image must never do. */
#ifndef CC_OCI_IMAGE_READS_H
#define CC_OCI_IMAGE_READS_H

#include "oci/registry.h"

/* The same registry, whose reads of manifests never ask for push scope. So a missing repository may give DENIED. A port
 * that is not an HTTP registry's own is returned as it is. The result borrows what `registry` does. */
struct cc_registry cc_registry_for_images(const struct cc_registry *registry);

#endif
