/* Fitting a snapshot into a registry that limits the layers of a manifest. Elsewhere chunks and packs keep their size,
 * because other registries and proxies limit the size of a blob instead. A limit of 0 means none. Nothing here yields.
 */
#ifndef CC_OCI_LAYER_LIMIT_H
#define CC_OCI_LAYER_LIMIT_H

#include "oci/registry.h"

#define CC_LAYER_LIMIT_ECR 500U /* also assumed of any registry that has refused more */

uint32_t cc_layer_limit_of(const struct cc_registry *registry);
/* Whether the registry's refusal of this manifest suggests CC_LAYER_LIMIT_ECR. */
bool cc_layer_limit_explains(const struct cc_err *refusal, const char *manifest, size_t count);

/* The chunk size in bytes, at least chunk_bytes, for a file that follows `used` layers. The files that are still to
 * come are unknown, so it gets half of what is left. Within CC_LAYER_LIMIT_ECR, any 64 files fit. */
int64_t cc_layer_limit_chunk_bytes(uint32_t limit, size_t used, int64_t file_bytes, int64_t chunk_bytes);

#endif
