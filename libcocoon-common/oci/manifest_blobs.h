/* A walk over all blobs of a manifest, for requests that can wait side by side. */
#ifndef CC_OCI_MANIFEST_BLOBS_H
#define CC_OCI_MANIFEST_BLOBS_H

#include "oci/manifest.h"

typedef CC_YIELDS int (*cc_blob_fn)(void *ctx, const struct cc_descriptor *blob, struct cc_err *err);
/* As cc_for_each, for each layer and then the config. */
CC_YIELDS CC_MUST_USE int cc_manifest_for_each_blob(const struct cc_manifest *manifest, size_t at_once, cc_blob_fn fn,
                                                    void *ctx, struct cc_err *err);

#endif
