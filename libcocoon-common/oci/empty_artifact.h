/* An artifact whose config and only layer are the empty JSON object, so that all its content is in the manifest. */
#ifndef CC_OCI_EMPTY_ARTIFACT_H
#define CC_OCI_EMPTY_ARTIFACT_H

#include "oci/media_types.h"
#include "oci/registry.h"

#define CC_EMPTY_DESCRIPTOR                                                                                            \
    "{\"mediaType\":\"" CC_TYPE_OCI_EMPTY "\",\"digest\":\"" CC_EMPTY_JSON_DIGEST "\",\"size\":2}"
/* The fields of its manifest, without the braces. type: a string literal. */
#define CC_EMPTY_ARTIFACT_FIELDS(type)                                                                                 \
    "\"schemaVersion\":2,\"mediaType\":\"" CC_TYPE_OCI_MANIFEST "\",\"artifactType\":\"" type                          \
    "\",\"config\":" CC_EMPTY_DESCRIPTOR ",\"layers\":[" CC_EMPTY_DESCRIPTOR "]"

/* Uploads the blob without asking for it first, which also creates the repository. Errors: those of the registry. */
CC_YIELDS CC_MUST_USE int cc_empty_artifact_put_blob(const struct cc_registry *registry, const char *repository,
                                                     struct cc_err *err);

#endif
